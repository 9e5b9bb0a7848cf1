# shellcheck shell=sh disable=SC2016,SC2012
# List the files in the data folders of services; data_files.py explains the rows. It reads 100 bytes of each file.
# Each program runs once for all files, or once for each level of folders. Minimal RPM and Alpine guests have no Perl.
# Argument: the root directory; empty except in tests.
export LC_ALL=C
root=${1:-} tab=$(printf '\t')
work=$(mktemp -d -p /run 2>/dev/null || mktemp -d) || exit # the disk may be full
trap 'rm -rf "$work"' EXIT
cd "$work" || exit
awk_routine='function is_routine(name) { name = tolower(name)
    return name ~ /(^|[._-])(pid|lock|lck|sock|te?mp|logs?|caches?|sessions?|seed|shm|wal|journal|stats?|opts|init|swp)([._0-9-]|$)/ ||
        name ~ /^(ibtmp|ib_buffer_pool|ib_logfile|node_modules|__pycache__|\.)/ }
'
for_all() { # a command; stdin has paths without the root
    awk -v root="$root" '{ print root $0 }' | tr '\n' '\0' | xargs -0 -r "$@" 2>/dev/null
}

for base in /var/lib /var/lib/private /var/opt /var/www /srv /opt; do
    for folder in "$root$base"/*; do
        case $folder in *[[:cntrl:]]*) ;; *) [ ! -d "$folder" ] || printf '%s\n' "${folder#"$root"}" ;; esac
    done
done | grep -v -x -E -e '/var/lib/(apt.*|dpkg|ucf|systemd|dbus|pam|sudo|misc|dhcp.*|logrotate|man-db|python|php|vim|cloud|polkit-1|private)' \
    -e '/var/lib/(docker|containerd|containers|lxc.*|snapd|nanny.*|.*-common|[ai]spell|shells.*|command-not-found|update-.*|ubuntu-.*)' \
    -e '/var/lib/(unattended-upgrades|PackageKit|[mp]locate|ghostscript|xml-core|sgml-base|initramfs-tools|dkms|grub|urandom)' \
    -e '/var/lib/(rpm.*|dnf.*|yum|zypp|apk|alternatives|selinux|authselect|ca-certificates|seedrng)' >named

# Write each folder with the time at which its first user started, and its users. The clock of a container may count from
# another boot, so the start of a process is compared with that of this one.
{
    cat /proc/[0-9]*/stat | sed 's/^/stat /'
    ls -l /proc/[0-9]*/cwd /proc/[0-9]*/fd
    head -v -c 2000 /proc/[0-9]*/cmdline | tr '\0=' '\n\n'
} 2>/dev/null | awk -v root="$root" -v own=$$ -v now="$(date +%s)" -v OFS='\t' "$awk_routine"'
    function use(pid, folder) { if (pid != own && program[pid] != "") used[folder, pid] = is_folder[folder] = 1 }
    function touch(pid, path, is_written,    name) {
        if (root != "" && index(path, root "/") != 1 || path ~ /[\001-\037]/) return
        path = substr(path, length(root) + 1)
        if (match(path, /^\/(var\/lib\/private|var\/lib|var\/opt|var\/www|srv|opt)\/[^\/]+/) && substr(path, 1, RLENGTH) in named) use(pid, substr(path, 1, RLENGTH))
        name = path; sub(/.*\//, "", name); sub(/\/[^\/]*$/, "", path)
        if (is_written && path ~ /^\/./ && !is_routine(name) && path !~ /^\/(dev|proc|sys|run|tmp|etc|usr|srv|opt|var\/(lib|log|tmp|cache|spool|opt|www|run))(\/|$)/) use(pid, path)
    }
    FILENAME == "named" { named[$0] = is_folder[$0] = 1; next }
    /^stat [0-9]+ \(/ && !is_listing { pid = $2; name = rest = $0; sub(/^[^(]*\(/, "", name); sub(/\) [^)]*$/, "", name); gsub(/[^A-Za-z0-9_.+-]/, "", name)
        sub(/.*\) /, "", rest); split(rest, field, " "); program[pid] = name; ticks[pid] = field[20]; next }
    { is_listing = 1 }
    /^(> \/proc\/[0-9]+\/cmdline <|\/proc\/[0-9]+\/fd:)$/ { split($0, part, "/"); pid = part[3]; is_command = /<$/; next }
    is_command { touch(pid, $0, 0); next }
    at = index($0, " -> ") {
        link = substr($0, 1, at - 1); sub(/.* /, "", link)
        if (split(link, part, "/") > 3) touch(part[3], substr($0, at + 4), 0); else if (/^l.w/ && link + 0 < 100) touch(pid, substr($0, at + 4), 1)
    }
    END {
        for (folder in named) { name = folder; sub(/.*\//, "", name); if (length(name) > 2) for (pid in program) if (index(program[pid], name) == 1) use(pid, folder) }
        for (key in used) {
            split(key, part, SUBSEP); folder = part[1]; name = program[part[2]]; start = int(now - (ticks[own] - ticks[part[2]]) / 100)
            if (!(folder in since) || start < since[folder]) since[folder] = start
            if (!is_user[folder, name]++) users[folder] = users[folder] " " name
        }
        for (folder in is_folder) printf "%d\t%s\t%d\t%s\n", !(folder in since), folder, (folder in since ? since[folder] : now - 86400), substr(users[folder], 2)
    }' named - | sort -t "$tab" -k 1,1 -k 2,2 | cut -f 2- >folders

{
    cat "$root"/var/lib/dpkg/info/*.list || rpm -qal ||
        awk '/^F:/ { folder = substr($0, 3) } /^R:/ { print "/" folder "/" substr($0, 3) }' /lib/apk/db/installed
} 2>/dev/null | grep -E '^/(var|srv|opt)/' >owned

# Go down level by level. "chosen" gets the folder and the path of each file, or only a folder that has more than is listed.
awk -F '\t' '{ print $1 "\t" $1 }' folders >level
: >chosen
: >visited
while [ -s level ]; do
    cat level >>visited
    while IFS="$tab" read -r folder directory; do
        count=0
        for path in "$root$directory"/*; do
            [ $((count += 1)) -le 5000 ] || break
            case $path in *[[:cntrl:]]*) continue ;; esac
            if [ -L "$path" ]; then continue; elif [ -d "$path" ]; then kind=d; elif [ -f "$path" ]; then kind=f; else continue; fi
            printf '%s\t%s\t%s\n' "$folder" "${path#"$root"}" $kind
        done
    done <level | awk -F '\t' -v OFS='\t' "$awk_routine"'FILENAME == "owned" { is_owned[$0] = 1; next }
        FILENAME == "visited" { visits[$1]++; next } FILENAME == "chosen" { files[$1]++; next }
        { name = $2; sub(/.*\//, "", name) }
        is_routine(name) || length($2) > 250 || $3 == "f" && $2 in is_owned || files[$1] > 60 { next }
        $3 == "d" { if (++visits[$1] <= 60) print $1, $2 >"next"; else if (visits[$1] == 61) print $1, ""; next }
        { print $1, (++files[$1] <= 60 ? $2 : "") }' owned visited chosen - >more
    cat more >>chosen
    touch next && mv next level
done
awk -F '\t' -v OFS='\t' 'FILENAME == "chosen" { rows[$1] = rows[$1] $2 "\n"; next }
    { count = split(rows[$1], path, "\n"); for (i = 1; i < count; i++) print $1, (path[i] != "" && ++all <= 1500 ? path[i] : "") }' chosen folders >files

{ cut -f 2 files && cut -f 2 visited | sed 's|$|/.|'; } | grep . | for_all stat -c "%n$tab%i$tab%s$tab%Y" >facts
# head prints the name of each file before its bytes, and od makes numbers of both.
cut -f 2 files | grep . | for_all head -v -c 100 | od -An -v -tu1 | awk -F '\t' -v OFS='\t' -v root="$root" '
    function digest(from, count,    i, sum) { for (i = 0; i < count; i++) sum = (sum * 257 + byte[from + i] + 1) % 8388593; return sum + 0 }
    function hex(from) { return sprintf("%02x%02x%02x%02x", byte[from], byte[from + 1], byte[from + 2], byte[from + 3]) }
    function describe(path, size,    i, is_text, first, version) {
        is_text = "t"
        for (i = 0; i < size && i < 64 && byte[i] != 10; i++) { if (byte[i] != 9 && byte[i] != 13 && (byte[i] < 32 || byte[i] > 126)) is_text = ""; first = first letter[byte[i]] }
        version = ""
        if (is_text && match(tolower(first), /(format|version|schema)[^a-z0-9]*v?[0-9]+/)) version = digest(RSTART - 1, RLENGTH)
        else if (is_text && size && tolower(path) ~ /[\/._-]version$/) version = digest(0, i)
        content[path] = is_text OFS digest(0, size < 8 ? size : 8) OFS digest(0, i) OFS (substr(first, 1, 15) == "SQLite format 3" && size >= 64 ? hex(40) hex(60) : "") OFS version
    }
    BEGIN { for (i = 1; i < 256; i++) letter[i] = sprintf("%c", i); line = "" }
    FILENAME == "facts" { path = substr($1, length(root) + 1); stat[path] = $2 OFS $3; changed[path] = $4; next }
    FILENAME == "files" { rows[$1] = rows[$1] $2 "\n"; if ($2 != "") heading["==> " root $2 " <=="] = $2; next }
    FILENAME == "folders" { order[++folders] = $1; since[$1] = $2; users[$1] = $3; next }
    {
        for (n = split($0, number, " "); ++at <= n;) {
            byte[size++] = code = number[at] + 0
            if (code != 10) { line = line (code ? letter[code] : "?"); continue }
            if (line in heading) { if (file != "") describe(file, size - length(line) - 2); file = heading[line]; size = 0 }
            line = ""
        }
        at = 0
    }
    END {
        if (file != "") describe(file, size)
        for (f = 1; f <= folders; f++) {
            folder = order[f]; is_cut = 0; count = split(rows[folder], listed, "\n")
            print "folder", folder, users[folder], (users[folder] != "" ? since[folder] : 0)
            for (i = 1; i < count; i++) {
                directory = path = listed[i]; sub(/[^\/]*$/, ".", directory)
                if (path == "") is_cut = 1
                else if (path in stat && path in content) print "file", path, stat[path], (changed[path] >= since[folder] + 0 ? "a" : "") (changed[path] > changed[directory] + 0 ? "p" : "") content[path]
            }
            if (is_cut) print "cut"
        }
        print "end"
    }' facts files folders -
