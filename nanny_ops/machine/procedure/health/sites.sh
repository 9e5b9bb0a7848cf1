# shellcheck shell=sh disable=SC2016,SC2020,SC2154
# Read the configuration of a running web server or proxy. It is put before listeners.sh, which describes the rows.
# Only names and ports leave the target.

# A file may come from a container, so only plain paths reach a shell, and only regular files are read.
awk_files='
function read(pattern,    list, file, files, count, i, line) {
    gsub(/["\047]/, "", pattern)
    sub(/^\$\{[A-Za-z_]*\}\//, "", pattern)
    if (pattern !~ /^\//) pattern = folder "/" pattern
    if (pattern !~ /^[][A-Za-z0-9_.\/*?@+-]*$/ || ++patterns > 600 || depth > 8) return
    list = "find -L " root pattern " -maxdepth 2 -type f -size -2000"
    while ((list | getline file) > 0) files[++count] = file
    close(list)
    depth++
    for (i = 1; i <= count; i++) {
        if (files[i] in reading) continue
        reading[files[i]] = 1
        while ((getline line <(files[i])) > 0) {
            sub(/^\357\273\277/, "", line); sub(/\r$/, "", line); sub(/(^|[ \t])#.*/, "", line)
            take(line, substr(files[i], length(root) + 1))
        }
        close(files[i]); delete reading[files[i]]
    }
    depth--
}
function row(text) { if (!printed[text]++) print text }
function port_of(place) { sub(/.*:/, "", place); return place ~ /^[0-9]+$/ ? place : "" }
function says(port, what) { if (port != "") row("says\t" pid "\t" port "\t" what) }
function site(name, ports, is_alias) {
    gsub(/["\047`,]/, "", name); sub(/^[a-z]+:\/\//, "", name); sub(/[:\/].*/, "", name); sub(/^\./, "", name)
    if (name ~ /^[A-Za-z0-9][A-Za-z0-9._-]*$/) row("site\t" tolower(name) "\t" pid "\t" ports "\t" (is_alias ? "alias" : ""))
}
function passes(place, is_http) {
    gsub(/["\047]/, "", place); sub(/^[a-z0-9]+:\/\//, "", place); sub(/[\/$].*/, "", place)
    if (place !~ /^(unix|localhost|127\.|0\.0\.0\.0|\[::1\]|:[0-9]|!$)/) row("web\tremote")
    else if (is_here && port_of(place) != "") row((is_http ? "upstream" : "backend") "\t" port_of(place))
}
BEGIN { main = ENVIRON["MAIN"]; root = "/proc/" pid "/root"; folder = main; sub(/\/[^\/]*$/, "", folder) }
'
awk_nginx='
function take(line, file,    sign, text) {
    gsub(/\$\{[^}]*\}/, "$", line)
    while (match(line, /[;{}]/)) {
        sign = substr(line, RSTART, 1); text = begun " " substr(line, 1, RSTART - 1); line = substr(line, RSTART + 1); begun = ""
        directive(text, sign)
    }
    begun = begun " " line
}
function directive(text, sign,    word, count, i) {
    count = split(text, word, " ")
    if (sign == "{") {
        block[++level] = word[1]
        if (word[1] == "upstream") group = word[2]
        if (word[1] == "server") names = ports = ""
        if (level == 1 && word[1] ~ /^(stream|mail|rtmp)$/) row("web\tstreams")
    } else if (sign == "}") {
        count = block[level--] == "server" && block[1] == "http" ? split(names, word, " ") : 0
        for (i = 1; i <= count; i++) site(word[i], ports, i > 1)
    } else if (word[1] == "include") read(word[2])
    else if (word[1] == "listen") { says(port_of(word[2]), block[1] == "http" ? "http" : "other"); ports = ports " " port_of(word[2]) }
    else if (word[1] == "server_name") for (i = 2; i <= count; i++) names = names " " word[i]
    else if (word[1] == "server" && block[level] == "upstream") members[group] = members[group] " " word[2]
    else if (word[1] ~ /^[a-z]+_pass$/ && block[1] == "http") targets[word[2]] = 1
}
BEGIN {
    read(main)
    for (target in targets) {
        name = target; sub(/^[a-z]+:\/\//, "", name); sub(/\/.*/, "", name)
        count = split(name in members ? members[name] : name, places, " ")
        for (i = 1; i <= count; i++) passes(places[i], target ~ /^http/)
    }
}'
awk_apache='
function take(line, file,    word, count, i, key) {
    count = split(line, word, /[ \t>]+/); i = word[1] == "" ? 2 : 1; key = tolower(word[i++])
    if (key == "serverroot") { folder = word[i]; gsub(/"/, "", folder) }
    else if (key ~ /^include(optional)?$/) read(word[i])
    else if (key == "</virtualhost") ports = ""
    else for (; i <= count; i++) {
        if (key == "<virtualhost" && word[i] != "") ports = ports " " port_of(word[i])
        if (key ~ /^server(name|alias)$/) site(word[i], ports, key == "serveralias")
        if (key ~ /^(proxypass(match)?|balancermember)$/ && word[i] ~ /:\/\// && word[i] !~ /^"?balancer:/) passes(word[i], word[i] ~ /^"?http/)
    }
}
BEGIN { if (folder ~ /\/conf$/) sub(/\/conf$/, "", folder); read(main) }'
awk_haproxy='
function take(line, file,    word, count, i, is_host) {
    count = split(line, word, /[ \t,]+/); if (word[1] == "") count = split(line, word, " ")
    if (word[1] ~ /^(defaults|frontend|backend|listen|global|peers|resolvers)$/) { end_section(); section = word[1]; mode = section == "defaults" ? "" : usual }
    else if (word[1] == "mode") mode = word[2]
    else if (word[1] == "bind") binds = binds " " (line ~ /accept-proxy/ ? "" : port_of(word[2]))
    else if (word[1] == "server") servers = servers " " word[3]
    for (i = 2; i <= count; i++) {
        if (word[i] ~ /hdr(_dom|_end|_str)?\([Hh]ost\)|ssl_fc_sni|ssl_sni/) is_host = 1
        else if (word[i] == "}") is_host = 0
        else if (is_host && word[i] ~ /^[A-Za-z0-9].*\./) site(word[i], "", 0)
    }
    if (is_host && match(line, /map[a-z_]*\(\/[^,)]*/)) { line = substr(line, RSTART, RLENGTH); sub(/.*\(/, "", line); maps[line] = 1 }
    if (section == "map") site(word[1], "", 0)
}
function end_section(    word, i) {
    if (section == "defaults") usual = mode
    for (i = split(binds, word, " "); i > 0; i--) says(word[i], mode == "http" ? "http" : "other")
    for (i = split(servers, word, " "); i > 0; i--) passes(word[i], mode == "http")
    binds = servers = ""
}
BEGIN { read(main); end_section(); section = "map"; for (map in maps) read(map) }'
# Caddy saves the configuration that it runs as JSON, with all imports, variables and labels resolved.
awk_caddy='
function take(line, file,    word, count, i) {
    if (line ~ /layer4/) row("web\tstreams")
    if (file ~ /\.json$/) { json = json line; return }
    count = split(line, word, " ")
    if (word[1] == "import") { folder = file; sub(/\/[^\/]*$/, "", folder); read(word[2]); return }
    for (i = 1; i <= count; i++) {
        if (word[i] == "{") level++
        else if (word[i] == "}") level--
        else if (level == 0 && word[i] ~ /\.|localhost/) { sub(/,$/, "", word[i]); site(word[i], port_of(word[i]) != "" ? port_of(word[i]) : word[i] ~ /^http:/ ? 80 : "", 0) }
        else if (word[1] == "host" && i > 1 || word[1] ~ /^@/ && word[2] == "host" && i > 2) site(word[i], "", 0)
        else if (word[1] ~ /^(reverse_proxy|to|php_fastcgi)$/ && i > 1 && word[i] !~ /^[@\/*]/) passes(word[i], word[1] != "php_fastcgi")
    }
}
BEGIN {
    read(main); read(ENVIRON["SAVED"]); gsub(/[ \t]/, "", json)
    while (match(json, /"host":\[[^]]*|"dial":"[^"]*/)) {
        found = substr(json, RSTART, RLENGTH); json = substr(json, RSTART + RLENGTH)
        if (found ~ /^"dial/) passes(substr(found, 9), 0)
        else for (i = split(substr(found, 9), names, ","); i > 0; i--) site(names[i], "", 0)
    }
}'
# The rules are in the files of the file provider, and in the labels of containers, which come on stdin.
awk_traefik='
function take(line, file,    found, names, i) {
    if (line ~ /HostSNI\(.?.\*/) row("web\tstreams")
    if (match(line, /^[ \t]*(directory|filename)[ \t]*[:=][ \t]*|[Pp][Rr][Oo][Vv][Ii][Dd][Ee][Rr][Ss][._][Ff][Ii][Ll][Ee][._][A-Za-z]*=/)) {
        found = substr(line, RSTART + RLENGTH); sub(/[ \t]*$/, "", found)
        if (line !~ /^label / && !done[found]++) read(found)
    }
    if (match(line, /url[ \t]*[:=][ \t"\047]*https?:[^ \t]*/)) { found = substr(line, RSTART, RLENGTH); passes(substr(found, index(found, "http")), 1) }
    while (match(line, /Host\([^)]*/)) {
        found = substr(line, RSTART + 5, RLENGTH - 5); line = substr(line, RSTART + RLENGTH); gsub(/[ \\]/, "", found)
        for (i = split(found, names, ","); i > 0; i--) site(names[i], "", 0)
    }
}
BEGIN { folder = ENVIRON["FOLDER"]; read(main) }
{ take($0, "") }'

option_of() { # pattern for the name of an option of the process
    printf '%s\n' "$arguments" | tr '= ' '\n\n' | awk -v name="^($1)\$" 'is_next { print; exit } tolower($0) ~ name { is_next = 1 }'
}
variable_of() { tr '\0' '\n' <"$pid/environ" | sed -n "s/^$1=//p" | head -n 1; }
read_with() { # program of awk, and the files that may be the main one
    text=$1 MAIN=''
    shift
    for file; do
        case $file in '') continue ;; /*) ;; *) file=$folder/$file ;; esac
        if [ -e "$pid/root$file" ]; then MAIN=$file; break; fi
    done
    MAIN=${MAIN:-/dev/null} FOLDER=$folder SAVED=${saved:-/dev/null} timeout 10 awk -v pid="$pid" -v is_here="$is_here" "$awk_files$text"
}
# It reads $pid, and the $arguments, $folder and $executable of that process.
print_sites() { # program
    is_here=0 saved=''
    [ "$(readlink "$pid/ns/net")" != "$(readlink self/ns/net)" ] || is_here=1
    case $1 in
        nginx | openresty)
            # A worker does not show the arguments of its master.
            arguments="$arguments $(tr '\0' ' ' <"$(awk '$1 == "PPid:" { print $2 }' "$pid/status")/cmdline" | grep '^nginx: master')"
            read_with "$awk_nginx" "$(option_of -c)" "${executable%/sbin/*}/conf/nginx.conf" /etc/nginx/nginx.conf ;;
        apache2 | httpd)
            read_with "$awk_apache" "$(option_of -f)" /etc/apache2/apache2.conf /etc/apache2/httpd.conf /etc/httpd/conf/httpd.conf \
                "${executable%/bin/*}/conf/httpd.conf" ;;
        haproxy) read_with "$awk_haproxy" "$(option_of -f)" /etc/haproxy/haproxy.cfg ;;
        caddy | frankenphp)
            saved=$(variable_of XDG_CONFIG_HOME)
            saved=${saved:-$(variable_of HOME)/.config}/caddy/autosave.json
            read_with "$awk_caddy" "$(option_of '--?config|-c')" Caddyfile /etc/caddy/Caddyfile ;;
        traefik)
            { printf '%s\n' "$arguments"; tr '\0' '\n' <"$pid/environ"; printf '%s\n' "$containers" | grep -i '^label traefik\.'; } |
                read_with "$awk_traefik" "$(option_of --configfile)" /etc/traefik/traefik.toml /etc/traefik/traefik.yaml \
                    /etc/traefik/traefik.yml traefik.toml traefik.yaml traefik.yml ;;
    esac </dev/null
}
