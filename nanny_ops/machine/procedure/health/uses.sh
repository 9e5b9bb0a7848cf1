# shellcheck shell=sh disable=SC2086,SC2016,SC2013,SC2046,SC2012
# Print the packages that services and jobs use, also while they do not run. It reads files, and runs none of them.
# A row has the user, a reason, the package, and the number of packages that depend on it; or "job" and a user;
# or "own", a user, and a file or folder of it that lies outside those of the distribution; or "unread" if some may be missing.
# Arguments: packages with commas between them, and then --all, or names of services and NAME=PATH for a program of a job.
# With dpkg, only those packages are printed, or all for "*". Follows file_owners.sh, unread.sh and patch_scripts/loaded_code.sh.
# To the loaded code, which decides on restarts, it adds all else that can do harm: called programs, web roots, dependencies.
export LC_ALL=C
cd / || exit
asked_packages=$1
shift
processes=$(service_processes)
interpreted=" $(interpreters | tr '\n' ' ')"
absolute() { grep -oE '/[A-Za-z0-9_./+@-]+' | grep -vE '^/(dev|proc|sys|run|tmp|var/log)/'; }
emit() { kind=$1; shift; for found; do [ ! -e "$found" ] || echo "$user $kind $found"; done; }

# Print the words of shell code that may be programs: the first of each command, and paths.
commands() {
    awk '{
        sub(/(^|[ \t])#.*/, ""); gsub(/["\047]/, "")
        count = split($0, parts, /[;|&(`{]/)
        for (i = 1; i <= count; i++) {
            first = 1; words = split(parts[i], word, /[ \t)]+/)
            for (j = 1; j <= words; j++) {
                is_value = sub(/^[A-Za-z_][A-Za-z0-9_]*=/, "", word[j])
                if (word[j] ~ /^(sudo|runuser|su|flock|sh|bash)$/) first = 4
                if (word[j] ~ /^(if|then|else|do|while|until|!|exec|env|nice|ionice|timeout|xargs|chronic|[-0-9].*)?$/) continue
                if (word[j] ~ /^[A-Za-z0-9_.\/+@-]+$/ && (first > 0 || word[j] ~ /^\/|\.(py|pl|php|rb|js|sh)$/) && !seen[word[j]]++) print word[j]
                if (!is_value) first--
            }
        }
    }' | head -n 80
}
# Print some source files for with_loaded_code, and the programs that they start.
sources() {
    [ $# != 0 ] || return 0
    emit source "$@"
    if head -c 60000 "$@" | grep -qE '^[[:space:]]*(from|import) .*(zoneinfo|pytz|dateutil)'; then emit library /usr/share/zoneinfo/Etc/UTC; fi
    head -c 60000 "$@" | awk 'match($0, /(run|call|output|[Pp]open|system|exec|spawn)(Sync)?\(\[?f?["\047]/) {
        name = substr($0, RSTART + RLENGTH); sub(/["\047 ].*/, "", name)
        if (name ~ /^[A-Za-z_\/][A-Za-z0-9_.\/-]*$/ && !seen[name]++ && ++count <= 200) print name
    }' | while read -r name; do follow "$name" called 3; done
}
# Replace the rows of source files and processes by those of the code that they load.
with_loaded_code() {
    rows=$(cat)
    printf '%s\n' "$rows" | awk '$2 != "source"'
    printf '%s\n' "$rows" | awk '$2 == "source" && !seen[$0]++ { print $1 "\t" $3 }' | { loaded_code 30 || unread; } |
        awk -F '\t' '$2 != "script" && !seen[$1, $2, $3]++ { print $1, ($2 == "module" ? "module" : "dependency"), $3 }'
}
application() { # folder
    case $1 in /opt/?* | /srv/?* | /var/www* | /home/*/?* | /usr/share/?* | /usr/local/lib/?*) ;; *) return 0 ;; esac
    case $followed in *" $1/ "*) return 0 ;; esac
    followed="$followed$1/ "
    emit module "$1"
    sources $(within 2 find "$1/" -xdev -maxdepth 3 \( -name node_modules -o -name vendor -o -name '.?*' \) -prune -o -type f -print |
        head -n 3000 | grep -E '^[A-Za-z0-9_./+@-]+\.(py|php|pl|pm|cgi|rb|js)$' | head -n 60)
}
# Print a program, and what a script calls or imports. Being recursive, it keeps its state in its arguments.
follow() { # word, reason, depth
    case $1 in /*) ;; *)
        for folder in $home /usr/local/sbin /usr/local/bin /usr/sbin /usr/bin /sbin /bin; do
            [ ! -f "$folder/$1" ] || { set -- "$folder/$1" "$2" "$3"; break; }
        done ;;
    esac
    case $followed in *" $1 "*) return 0 ;; esac
    case $1 in /dev/* | /proc/* | /sys/* | [!/]*) return 0 ;; esac
    if [ ! -f "$1" ] || [ ${#followed} -gt 3000 ]; then return 0; fi
    followed="$followed$1 "
    [ ! -L "$1" ] || set -- "$(readlink -f "$1")" "$2" "$3"
    emit "$2" "$1"
    # The dependencies of a package say what its programs call.
    case $1 in /usr/bin/* | /usr/sbin/* | /bin/* | /sbin/*) [ "$3" = 0 ] || return 0 ;; esac
    [ "$3" -lt 3 ] || return 0
    first=$(head -c 100 "$1" | tr -c '[:print:]' '\n' | head -n 2)
    case $first:$1 in
        ?ELF*) for name in $(head -c 200000 "$1" | tr -c '[:graph:]' '\n' | grep -E '^lib[A-Za-z0-9_+.-]+\.so[.0-9]*$' | head -n 40); do
            emit library /usr/lib*/"$name" /usr/lib/*-linux-*/"$name"
        done ;;
        '#!'*/bin/sh* | '#!'*[bd]ash* | '#!'*'env sh'* | *.sh)
            home="${1%/*} $home"
            for word in $(head -c 30000 "$1" | commands); do follow "$word" called $(($3 + 1)); done ;;
        '#!'* | *.py | *.php | *.pl | *.rb | *.js)
            for word in $(printf '%s\n' "$first" | sed -n '1s/^#!//p' | commands) $(printf '%s\n' "$first" | sed -n '1s/^#!.*env  *//p' | commands); do
                follow "$word" runtime 3
            done
            sources "$1"
            [ ! -f "${1%/bin/*}/pyvenv.cfg" ] || emit module "${1%/bin/*}"
            application "${1%/*}" ;;
    esac
}
web_roots() {
    grep -R -h -i -E '^[[:space:]]*(root|alias|DocumentRoot|(WSGI)?ScriptAlias|server\.document-root)[[:space:]]' \
        /etc/nginx/nginx.conf /etc/nginx/conf.d /etc/nginx/http.d /etc/nginx/sites-enabled /etc/apache2/sites-enabled /etc/apache2/conf-enabled \
        /etc/httpd/conf /etc/httpd/conf.d /etc/lighttpd /etc/caddy | absolute | sed 's|/$||' | sort -u | head -n 12
}
of_service() {
    definition=$(definition_of "$user")
    [ ! -d /run/systemd/system ] || home=$(ask_manager "$user" show -p WorkingDirectory | absolute)
    application "$home"
    for word in $(printf '%s\n' "$definition" | absolute); do
        case ${word##*/} in
            sh | bash | env | busybox) ;;
            python[0-9]* | python | perl | php | php[0-9]*[0-9] | java | node | ruby) follow "$word" runtime 3 ;;
            *.service | *.conf) emit unit "$word" ;;
            *) follow "$word" unit 0 ;;
        esac
    done
    for word in $(printf '%s\n' "$definition" | sed -n 's/.*argv\[\]=\(.*\) ; ignore_errors.*/\1/p' | commands); do follow "$word" called 0; done
    case $user in apache* | httpd* | nginx* | lighttpd* | caddy* | php*fpm*)
        # Debian's applications have their root in /var/lib, with links to their code.
        for site in $(web_roots); do application "$site"; emit module $(readlink -f "$site/index.php"); done ;;
    esac
    # Only the process tells which script an interpreter runs, if a wrapper or an init script has started it.
    for pid in $(printf '%s\n' "$processes" | awk -v user="$user" '$2 == user && ++count <= 8 { print $1 }'); do
        script=$(tr '\0' '\n' <"/proc/$pid/cmdline" | awk 'NR == 1 && !/(^|\/)(python|perl|php|ruby|node|lua|(ba)?sh)[0-9.]*$/ { exit } NR > 1 && !/^-/ { print; exit }' | absolute)
        [ -z "$script" ] || follow "$script" unit 0
        case $interpreted in *" $pid "*) echo "$user source $pid" ;; esac
    done
    maps=$(printf '%s\n' "$processes" | awk -v user="$user" '$2 == user && ++count <= 8 { print "/proc/" $1 "/maps" }')
    # shellcheck disable=SC2002
    [ -z "$maps" ] || cat $maps | awk -v user="$user" '$6 ~ /^\/(usr|lib|opt)/ && !seen[$6]++ { print user, "library", $6 }'
}
cron_programs() {
    {
        cat /etc/crontab /etc/cron.d/* /var/spool/cron/crontabs/* /etc/crontabs/* | grep -E '^[[:space:]]*[0-9*@]' | absolute
        ls -d /etc/cron.hourly/* /etc/cron.daily/* /etc/cron.weekly/* /etc/cron.monthly/* /etc/periodic/*/* | absolute
    } | sort -u | while read -r path; do
        case $path in *.py | *.php | *.pl | *.sh) ;; *) [ -x "$path" ] || continue ;; esac
        [ ! -f "$path" ] || echo "cron:$path=$path"
    done | head -n 30
}
files() {
    for argument; do
        user=${argument%%=*} followed=' ' home=''
        case $argument in *=*) follow "${argument#*=}" unit 0 ;; *) of_service ;; esac
    done
}
# One pass through dpkg's lists serves all users; dpkg-query would read them anew for each.
with_dpkg() {
    {
        cat
        for list in /var/lib/dpkg/info/*.list; do [ ! -e "$list" ] || echo "- $list"; done
        { dpkg-query -W -f='- needs ${Package} x${Essential} ${Depends}, ${Pre-Depends}\n- gives ${Package} - ${Provides}\n' || echo '- unread'; } |
            sed 's/([^)]*)//g; s/:any//g; s/[,|]/ /g'
    } | awk -v asked=",$asked_packages," '
        function merged(path) { return substr(path, 1, 5) == "/usr/" ? substr(path, 5) : path }
        function add(user, why, name) {
            if ((user, why, name) in told) return
            told[user, why, name]; queue[++last] = user " " why " " name
        }
        $1 != "-" { rows[++count] = $0; owner[merged($3)] = ""; next }
        $2 == "unread" { is_unread = 1; next }
        $2 == "needs" { essential[$3] = $4 == "xyes"; for (i = 5; i <= NF; i++) { needs[$3] = needs[$3] " " $i; users[$i]++ }; next }
        $2 == "gives" { for (i = 5; i <= NF; i++) needs[$i] = needs[$i] " " $3; next }
        {
            name = $2; sub(/.*\//, "", name); sub(/(:.*)?\.list$/, "", name)
            while ((got = (getline path <$2)) > 0) if (merged(path) in owner) owner[merged(path)] = name
            if (got < 0) is_unread = 1
            close($2)
        }
        END {
            if (is_unread) exit 1
            for (i = 1; i <= count; i++) {
                split(rows[i], row, " "); name = owner[merged(row[3])]
                # Nearly each script calls the shell and its tools.
                if (name != "") add(row[1], row[2] == "called" && essential[name] ? "dependency" : row[2], name)
            }
            for (at = 1; at <= last; at++) {
                split(queue[at], row, " ")
                if (asked == ",*," || index(asked, "," row[3] ",")) print queue[at], users[row[3]] + 0
                # Whatever speaks TLS reads the certificates, but no package says so.
                if (row[3] ~ /^lib(ssl|gnutls)[0-9]/) add(row[1], "dependency", "ca-certificates")
                for (i = split(needs[row[3]], needed, " "); i > 0; i--) add(row[1], row[2] ~ /^(library|dependency)$/ ? "dependency" : "library", needed[i])
            }
        }'
}
with_others() {
    rows=$(cat)
    printf '%s\n' "$rows" | cut -d ' ' -f 1,2 | sort -u | while read -r user why; do
        printf '%s\n' "$rows" | awk -v user="$user" -v why="$why" '$1 == user && $2 == why { print $3 }' | owners | sort -u |
            awk -v row="$user $why" '{ print row, $1, "-" }'
    done
}

if [ "${1:-}" = --all ]; then
    jobs=$(timeout 5 systemctl list-timers --full --no-legend | awk '$NF ~ /\.service$/ && $NF !~ /^systemd-/ && NR <= 40 { print $NF }'; cron_programs)
    for job in $jobs; do echo "job ${job%%=*}"; done
    set -- $(printf '%s\n' "$processes" | awk '$2 !~ /^(systemd-|pve-container@|lxc@|nanny-)|getty/ && !seen[$2]++ && ++count <= 60 { print $2 }') $jobs
fi
used=$(files "$@" | with_loaded_code)
printf '%s\n' "$used" | if command -v dpkg-query >/dev/null; then with_dpkg; else with_others; fi || exit
printf '%s\n' "$used" | awk '$2 !~ /^(library|dependency)$/ && NF == 3 && ($3 !~ /^\/(usr|lib|bin|sbin|var\/lib)/ || $3 ~ /^\/usr\/local\//) && ++count[$1] <= 20 { print "own", $1, $3 }'
echo end
