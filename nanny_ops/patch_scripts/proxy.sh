# shellcheck shell=sh disable=SC2034,SC2154
# Use the proxy that the target sets for logins. A script starts with an empty environment, and pacman and apk know no
# other setting. The files are read, not run: a profile may wait for input or change the system.

# Print the proxy variables that these files set, as name=value, and "from=FILE" for the last such file. An assignment
# below a condition, in a function or with a command's output cannot be judged; its file is printed as "unread=FILE".
proxy_variables() {
    awk 'function is_proxy(name) { return tolower(name) ~ /^(https?|ftp|all|no)_proxy$/ }
    function word(    c, quote, out, name) { # take the first word of "rest", without quotes and with known variables
        while (rest != "") {
            c = substr(rest, 1, 1)
            if (quote == "" && c ~ /[ \t;]/) break
            rest = substr(rest, 2)
            if (c == quote) quote = ""
            else if (quote == "" && (c == "\"" || c == "\047")) quote = c
            else if (quote == "\047" || literal || c !~ /[$`\\]/) out = out c
            else if (c == "\\") { out = out substr(rest, 1, 1); rest = substr(rest, 2) }
            else if (c == "$" && match(rest, /^([A-Za-z_][A-Za-z0-9_]*|[{][A-Za-z_][A-Za-z0-9_]*[}])/)) {
                name = substr(rest, 1, RLENGTH); rest = substr(rest, RLENGTH + 1); gsub(/[{}]/, "", name)
                if (name in value) out = out value[name]; else if (!is_proxy(name)) unknown = 1
            } else unknown = 1
        }
        return out
    }
    FNR == 1 { depth = 0; literal = FILENAME ~ /\/etc\/environment$/; sub(/^\357\273\277/, "") }
    { sub(/\r$/, ""); sub(/^[ \t]+/, "") }
    /^#/ { next }
    /^(if|case|for|while|until) / || /(^|[) \t])[{]([ \t]|$)/ { depth++ }
    {
        rest = $0; taken = 0
        while (!depth) {
            sub(/^[ \t;]*(export[ \t]+)?/, "", rest)
            if (!match(rest, /^([A-Za-z_][A-Za-z0-9_]*|[{][A-Za-z,]+[}]_[A-Za-z]+)=/)) break
            names = substr(rest, 1, RLENGTH - 1); rest = substr(rest, RLENGTH + 1); unknown = 0; found = word()
            if (unknown) break
            suffix = names; if (!sub(/.*[}]/, "", suffix)) suffix = ""; gsub(/[{]|[}].*/, "", names) # {http,https}_proxy
            for (i = split(names, each, ","); i > 0; i--) {
                value[each[i] suffix] = found
                if (is_proxy(each[i] suffix)) { from = FILENAME; taken = 1 }
            }
        }
        if (!depth && $1 == "unset") for (i = 2; i <= NF; i++) delete value[$i]
        if (!taken && tolower($0) ~ /(https?|all)_proxy=/) unread = FILENAME
    }
    depth && /(^|;[ \t]*)(fi|esac|done|[}])([ \t;]|$)/ { depth-- }
    END {
        for (name in value) if (is_proxy(name) && value[name] != "") { print name "=" value[name]; some = 1 }
        if (some) print "from=" from; else if (unread != "") print "unread=" unread
    }' "$@"
}

# Export the target's proxy variables unless the caller has set a proxy. "proxy_hint" is for failures of the network.
use_proxy() {
    proxy_hint=''
    [ -z "${http_proxy:-}${https_proxy:-}${HTTP_PROXY:-}${HTTPS_PROXY:-}" ] || return 0
    for file in "$root/etc/environment" "$root/etc/profile" "$root"/etc/profile.d/*.sh "$root/etc/bash.bashrc" \
        "$root/root/.profile" "$root/root/.bash_profile" "$root/root/.bashrc"; do
        if [ -f "$file" ] && [ -r "$file" ]; then set -- "$@" "$file"; fi
    done
    [ $# -gt 0 ] || return 0
    set -f
    blanks=$IFS IFS='
'
    for setting in $(proxy_variables "$@"); do
        case $setting in
            from=*) proxy_hint=" The proxy settings of ${setting#from="$root"} were used." ;;
            unread=*) proxy_hint=" ${setting#unread="$root"} sets a proxy in a way that cannot be read; set it in /etc/environment." ;;
            *) export "${setting?}" ;;
        esac
    done
    IFS=$blanks
    set +f
}

# Whether a package manager's words on stdin say that a name was not resolved or a host not reached, which may pass.
# 502, 503 and 504 are what a proxy or a package cache answers then. A refusal, such as 403 or 404, does not pass.
names_outage() {
    grep -q -i -E -e "(could not|couldn.t) resolve|(failure|happened) resolving|dns: |dns lookup|temporary error" \
        -e "(could not|couldn.t|unable to|failed to|cannot initiate the) connect|connection (refused|timed out|failed|reset)" \
        -e 'timeout was reached|operation (timed out|too slow)|no route to host|(network|host) (is )?unreachable|network error' \
        -e 'temporarily unaccessible|(: |\(|http |error )50[234]([ :;).]|$)'
}

# Exit, because no repository can be read.
fail_refresh() { # sentence
    if printf '%s\n' "$1" | names_outage; then note no_network; fi
    fail 100 "$1$proxy_hint"
}
