# shellcheck shell=sh disable=SC2016,SC2019,SC2086
# Print the evidence on whether processes speak HTTP, without a byte to them. Each argument is "PID PORT,PORT UNIT".
# listeners.py reads the rows; nothing of an environment or a log leaves the target.
#
#   has   PID http|device           it has the code of a web server, or a serial line or a printer open
#   says  PID PORT http|hint|other  it names the port in a URL, beside a word such as "web", or beside another protocol
export LC_ALL=C
cd /proc || exit
deadline=$(($(date +%s) + 45))
addresses="$(uname -n) $(ip -o address show | awk '{ sub(/\/.*/, "", $4); printf "%s ", $4 }')"

# Each pattern is of a server: many programs have a client for HTTP, and listen for something else.
status_line='HTTP/1\.[01] (200|400|404|%[dsu]|[{$])'
in_binary=$status_line'|net/http\.\(\*Server\)\.Serve|fasthttp\.\(\*Server\)|AspNetCore\.Server\.Kestrel|cpp-httplib|werkzeug\.serving'
in_binary=$in_binary'|/(axum|actix-http|rocket|warp|tiny_http|poem|salvo_core)-[0-9]|/hyper-[0-9.]*/src/server|uvicorn\.server'
in_archive='org/eclipse/jetty/server|org/apache/catalina|tomcat-embed|io/undertow/server|io/vertx/ext/web|io/ktor/server|NanoHTTPD'
loaded='libmicrohttpd|libwebsockets|civetweb|Server\.Kestrel|Net\.HttpListener|puma_http11|unicorn_http|/httptools/|/granian/|/cowboy'
threads='^(HTTP-Dispatcher|https?-(jsse-)?nio|qtp[0-9]|XNIO-|reactor-http|Kestrel|puma |actix-|rocket-|MHD-|civetweb)'
commands='(^|[/ ])(gunicorn|uvicorn|hypercorn|daphne|granian|waitress-serve|flask|streamlit|runserver|puma|rackup|next-server|httpd)([ :]|$)|php[0-9.]* (.* )?-S '
of_python='flask|django|fastapi|starlette|uvicorn|gunicorn|waitress|cherrypy|cheroot|bottle|sanic|quart|falcon|werkzeug|tornado|hypercorn'
of_node='express|fastify|koa|next|nuxt|hono|restify|polka|h3|@hapi/hapi|@nestjs/core|@sveltejs/kit|socket\.io'
in_source=$status_line'|http\.server|HTTPServer|wsgiref|aiohttp(\.| import )web|twisted\.web|(import|from) +('$of_python')([ .,]|$)'
in_source=$in_source'|https?2?[^ .]?\)?\.(create(Secure)?)?Server|createServer.*[^a-z](node:)?https?[^a-z:]|(Bun|Deno)\.serve|HTTP::(Daemon|Server)'
in_source=$in_source'|(require|from|gem)[ (]*[^a-z ./]('$of_node'|sinatra|webrick|puma|rails|rack)[^a-z.-]|"('$of_node')": *"[~^0-9]|Mojolicious'
own_socket='(net|tls)[^ .]?\)?\.createServer|createServer.*[^a-z]net[^a-z]|socketserver|(create|start)_server\(|\.accept([ (]|$)|TCPServer|ServerSocket'

# Print the first argument that is a file: the script of an interpreter.
script_in() { # words
    printf '%s\n' "$1" | tr ' ' '\n' | sed 1d | head -n 40 | while read -r word; do
        case $word in -* | '' | *.env) continue ;; /*) ;; *) word=$folder/$word ;; esac
        link=$(readlink "$pid/root$word") && case $link in /*) word=$link ;; *) word=${word%/*}/$link ;; esac
        [ -f "$pid/root$word" ] || word=$word.js
        if [ -f "$pid/root$word" ]; then echo "$word"; break; fi
    done
}
# Print the files and folders that have the rest of a script's code. A folder that programs share says nothing of one.
places_of_code() {
    above=${script%/*}
    case $above in */bin | */dist | */build | */src | */lib | */server) above=${above%/*} ;; esac
    printf '%s\n' "${script%/*}" "$above" "$folder" | grep -vxE '/?|/(opt|srv|root|home|tmp|etc|run|mnt|var(/lib|/www)?|(usr/(local/)?)?(s?bin|lib|libexec|share)|usr(/local)?)'
    case $executable in *python*) ;; *) return ;; esac
    { printf '%s\n' "$arguments" | sed -n '/^-m$/{n;p;}'; [ -z "$script" ] || sed -nE 's/^ *(from|import) +([A-Za-z0-9_]+).*/\2/p' "$pid/root$script"; } | head -n 20 | while read -r name; do
        for place in "$pid/root${script%/*}" "$pid/root$folder" "$pid/root"/usr/lib/python3/dist-packages "$pid/root"/usr/local/lib/python3*/*-packages \
            "$pid/root${interpreter%/bin/*}"/lib/python3*/site-packages; do
            for file in "$place/${name%%.*}" "$place/${name%%.*}.py"; do [ ! -e "$file" ] || echo "${file#"$pid/root"}"; done
        done
    done
}
has_server_in() { # file or folder
    for name in express fastify koa next; do [ ! -d "$1/node_modules/$name" ] || return 0; done
    timeout 5 find "$1" -maxdepth 4 \( -name node_modules -o -name site-packages -o -name .git -o -name tests \) -prune -o -type f \
        \( -name '*.py' -o -name '*.[cm]js' -o -name '*.[jt]s' -o -name '*.rb' -o -name package.json -o -name Gemfile \) -print |
        head -n 2000 | tr '\n' '\0' | timeout 5 xargs -0 -r grep -lE "$in_source" | grep -q .
}
has_http_code() {
    if grep -qE "$loaded" "$pid/maps" || cat "$pid"/task/*/comm | grep -qE "$threads"; then return 0; fi
    # An interpreter has a server for HTTP whatever it runs.
    if ! printf '%s\n' "${executable##*/}" | grep -qE '^(python|pypy|node|deno|bun|ruby|perl|php|java|dotnet|mono|beam|lua|busybox|(ba|da)?sh)(js|jit|-sgen|\.smp|[0-9.]*)( |$)'; then
        timeout 10 grep -qaE "$in_binary" "$pid/exe"
        return
    fi
    if printf '%s\n' "$arguments" | tr '\n' ' ' | grep -qE "$commands|$in_source"; then return 0; fi
    if [ -n "$script" ]; then
        if timeout 5 grep -qaE "$in_source|$in_archive" "$pid/root$script"; then return 0; fi
        # It opens its port itself, so a framework beside it belongs to another program.
        if timeout 5 grep -qaE "$own_socket" "$pid/root$script"; then return 1; fi
    fi
    case $executable in */java | */dotnet | */busybox | *sh) return 1 ;; esac
    places_of_code | awk '!seen[$0]++ && ++count <= 12' | while read -r place; do
        if [ "$(date +%s)" -lt "$deadline" ] && has_server_in "$pid/root$place"; then echo found; break; fi
    done | grep -q .
}
# Print what a process was told and has said: arguments, environment, script, small files in its arguments, and logs.
own_words() {
    printf '%s\n' "$arguments" | tr '\n' ' '
    echo
    tr '\0' '\n' <"$pid/environ"
    [ -z "$script" ] || head -c 30000 "$pid/root$script"
    for file in $(printf '%s\n' "$arguments" | sed 's/^-[^=]*=//' | grep -xE '/[A-Za-z0-9_./-]*\.(ya?ml|toml|ini|conf|cfg|json|env)' | head -n 3); do
        [ ! -f "$pid/root$file" ] || head -c 30000 "$pid/root$file"
    done
    for file in $(printf '%s\n' "$descriptors" | awk '$NF ~ /\.(log|out)$/ && ++count <= 3 { print $(NF - 2) }'); do
        [ ! -f "$pid/fd/$file" ] || { head -c 30000 "$pid/fd/$file"; tail -c 30000 "$pid/fd/$file"; }
    done
    container=$(grep -m 1 -oE '[0-9a-f]{64}' "$pid/cgroup" | head -n 1)
    if [ -n "$container" ] && docker_runs; then
        timeout 3 docker logs "$container" 2>&1 | head -n 300
    elif [ "$unit" != - ]; then
        timeout 3 journalctl -q -b -o cat "_SYSTEMD_UNIT=$unit" "_PID=$pid" | head -n 300
        timeout 3 journalctl -q -b -o cat -n 100 "_SYSTEMD_UNIT=$unit"
    fi
}
print_evidence() { # the ports of the process
    descriptors=$(ls -ln "$pid/fd")
    if printf '%s\n' "$descriptors" | grep -qE ' ([3-9]|[0-9][0-9]+) -> /dev/(pts/|ptmx)| -> /dev/(tty[A-Za-z]|serial|rfcomm|(usb/)?lp|bus/usb)'; then
        printf 'has\t%s\tdevice\n' "$pid"
    fi
    # Some programs replace their arguments with a title.
    script=$(script_in "$arguments")
    if [ -z "$script" ] && [ "$unit" != - ]; then
        command=$(timeout 5 systemctl show -p ExecStart -- "$unit" | sed -n 's/.* argv\[\]=\([^;]*\) ;.*/\1/p' | head -n 1)
        [ "$(timeout 5 systemctl show --value -p MainPID -- "$unit")" != "$pid" ] || script=$(script_in "- ${command#"$executable"}")
    fi
    [ -z "$script" ] || [ "$(head -c 4 "$pid/root$script" | tr -cd A-Z)" != ELF ] || script=''
    interpreter=$(printf '%s\n' "$arguments" | head -n 1)
    own_words | tr -d '\0' | cut -c 1-1000 | awk -v pid="$pid" -v ports="$1" -v own="$addresses" '
        function says(port, what) { if (port in listens && !said[port, what]++) print "says\t" pid "\t" port "\t" what }
        BEGIN { for (i = split(ports, word, ","); i > 0; i--) listens[word[i]] = 1 }
        {
            line = tolower($0); gsub(/\033\[[0-9;]*m/, "", line); kind = ""
            count = split(line, word, /[^a-z0-9]+/)
            for (i = 1; i <= count; i++) {
                if (word[i] ~ /^(http|web|ui$|gui$|dashboard)/) { kind = "hint"; at = i }
                if (word[i] ~ /^(syslog|graphite|carbon|statsd|gelf|serial|rfc2217|modbus|telnet|rcon|raw|jetdirect|printer|grpc|mqtt|smtp|ssh)$/) { kind = "other"; at = i }
                if (kind != "" && i - at <= 8 && word[i] in listens) { says(word[i], kind); kind = "" }
            }
            while (match(line, /https?:\/\/(\[[0-9a-f:]*\]|[a-z0-9.*+-]*):[0-9]+/)) {
                host = port = substr(line, RSTART, RLENGTH); line = substr(line, RSTART + RLENGTH)
                sub(/.*:/, "", port); sub(/^[a-z]*:..\[?/, "", host); sub(/\]?:[0-9]*$/, "", host)
                if (host ~ /^(localhost|127\..*|0\.0\.0\.0|::1?|\*|\+)?$/ || index(" " own " ", " " host " ")) says(port, "http")
            }
        }'
    if has_http_code; then printf 'has\t%s\thttp\n' "$pid"; fi
}
for process; do
    [ "$(date +%s)" -lt "$deadline" ] || break
    pid=${process%% *} unit=${process##* } ports=${process#* }
    arguments=$(tr '\0' '\n' <"$pid/cmdline" | head -n 200) folder=$(readlink "$pid/cwd") executable=$(readlink "$pid/exe")
    print_evidence "${ports% *}"
done
