# shellcheck shell=sh disable=SC2013
# Print the signs of trouble that need no protocol: the queue and the clients of each port, processes that are stopped,
# and where the last errors stand in each log file that was written within a day. With the time of a patch as its
# argument, also the permanent errors since then; further arguments go to "repeats". With --no-logs no log is read.
# Follows log_files.sh, permanent_errors.sh and logs/repeats.sh.
export LC_ALL=C
cd /proc || exit
# A connection that nobody has accepted yet has no inode.
cat net/tcp net/tcp6 2>/dev/null | awk '
    function hex(digits,    i, sum) {
        for (i = 1; i <= length(digits); i++) sum = 16 * sum + index("123456789ABCDEF", substr(digits, i, 1))
        return sum
    }
    $4 == "0A" || $4 == "01" { port = $2; sub(/.*:/, "", port); peer = $3; sub(/:.*/, "", peer) }
    $4 == "0A" { waiting[port] += hex(substr($5, 10)) }
    $4 == "01" && $10 != 0 && !seen[port, peer]++ { clients[port]++ }
    END { for (port in waiting) if (++count <= 400) print "traffic\ttcp/" hex(port "") "\t" waiting[port] "\t" clients[port] + 0 }' || exit
for file in $(grep -s -l -E '\) T [^)]*$' [0-9]*/stat | head -n 50); do
    processes=${processes:-$(service_processes)}
    printf '%s\n' "$processes" | awk -v pid="${file%/*}" '$1 == pid { print "stopped\t" $1 "\t" $2; exit }'
done
if [ "${1:-}" = --no-logs ]; then
    echo end
    exit
fi
find_open_logs
# These errors count without a success that they replace, so the words are fewer than those of vocabulary.awk.
log_files -mtime -1 -size +0 | head -n 40 |
    while read -r file; do
        size=$(stat -c %s "$file") || continue
        start=$((size > 16000 ? size - 16000 : 0))
        tail -c "+$((start + 1))" "$file" | head -c 16000 | FILE=$file awk -v at=$start '
            tolower(substr($0, 1, 500)) ~ /(^|[^a-z_\/=])(error|fatal|refused|denied|crit|emerg)([^a-z_=]|$)|(error|exception): / { ends[++count] = at }
            { at += length($0) + 1 }
            END { if (count >= 3) printf "erring\t%s\t%.0f\t%.0f\n", ENVIRON["FILE"], ends[count - 2], ends[count] }'
    done
if [ -n "${1:-}" ]; then
    permanent_in_journal "$1"
    permanent_in_files "$1"
fi
[ $# = 0 ] || shift
repeats "$@"
# PostgreSQL shows the statement of each connection in the title of its process.
for file in $(grep -s -l -x postgres [0-9]*/comm | head -n 300); do echo "${file%/*}/cmdline"; done |
    xargs -r grep -s -a -l -E '^postgres: .* (ALTER|CREATE|REINDEX|CLUSTER|VACUUM|REFRESH|UPDATE|INSERT|DELETE|DO|CALL)' |
    sed 's|/.*||; s/^/statement	/; 20q'
printf 'telling\nsigns\nend\n'
