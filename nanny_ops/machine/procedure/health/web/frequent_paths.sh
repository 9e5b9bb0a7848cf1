# shellcheck shell=sh disable=SC2154,SC2016
# Print the paths that GET has most often requested with success, by the end of each recent access log.
# A path with a query, a number or anything like a token does not leave the target.
export LC_ALL=C
timeout 10 find "${NANNY_ROOT:-}/var/log/" -maxdepth 3 -type f -mtime -7 \( -name '*access*log' -o -name '*access*log.1' \) |
    head -n 20 | while read -r file; do tail -c 500000 "$file"; echo; done | tr -d '\0' | cut -c 1-1000 | awk "$vocabulary"'
    !/nanny-ops/ && is_request($0) && method == "GET" && (status < 300 || status == 304) && route(path) == path { count[path]++ }
    END { for (path in count) print count[path], path }' | sort -k 1,1nr -k 2 | head -n 200
echo end
