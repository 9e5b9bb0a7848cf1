# shellcheck shell=sh disable=SC2154,SC2086,SC2046,SC2015
# Download and unpack the new release's packages of some services, and have trial_copy.sh test the configuration with
# them. No script of a package runs. Follows trial_arguments.sh, private_apt.sh and config_tests.sh.
give_up() { # reason
    printf 'failed\t%s\n' "$1"
    exit 1
}
export LC_ALL=C
apart='unshare --mount --pid --ipc --fork --kill-child'
$apart true || give_up 'The guest may not make namespaces; a container needs the feature nesting.'
apt update >"$work/update" # a suite that is missing was reported by the simulation
list_downloads && list_entries && dpkg-query -W -f='${db:Status-Status} ${Package}\n' >"$work/status" ||
    give_up 'apt could not list the packages of the upgrade.'

tried() { # unit, command
    path=$(command -v "$2") || return 0
    owner=$(dpkg-query -S "$path" "${path#/usr}" "$(readlink -f "$path")" | sed -n '/^diversion /d; s/[:,].*//p' | head -n 1)
    if [ -z "$owner" ]; then
        printf 'untried\t%s\t%s\n' "$1" "$path belongs to no package."
    elif ! grep -q -x -F "Package: $owner" "$work/entries"; then
        printf 'untried\t%s\t%s\n' "$1" "The upgrade has no new version of $owner."
    else
        owners="$owners $owner"
        case "$testable " in *" $1 "*) ;; *) testable="$testable $1" ;; esac
    fi
}
tried_on_copy() { tried "$@"; }
owners='' testable=''
for service in $services; do test_configuration "$service"; done
[ -n "$testable" ] || { echo 'done'; exit; }

# Wanted are the packages from the same source as a test's program, their installed plugins, and all that these depend
# on. By Debian's custom a plugin depends on a name such as nginx-abi-1.26. Prints name, version, KiB needed, and kind.
awk -v owners="$owners" '
    function want(name, kind,    count, at, names) {
        if (name in provider && !(name in version)) name = provider[name]
        if (!(name in version) || name in wanted) return
        wanted[name] = kind
        count = split(needs[name], names, " ")
        for (at = 1; at <= count; at++) want(names[at], "needed")
    }
    function bare(text) { sub(/^[^ ]* /, "", text); gsub(/\([^)]*\)|:any|[,|]/, " ", text); return text }
    FILENAME ~ /status$/ { if ($1 == "installed") installed[$2] = 1; next }
    $1 == "Package:" { name = $2; source[name] = name; kib[name] = 0 }
    $1 == "Source:" { source[name] = $2 }
    $1 == "Version:" { version[name] = $2 }
    $1 == "Size:" { kib[name] += $2 / 1024 }
    $1 == "Installed-Size:" { kib[name] += $2 }
    $1 == "Depends:" || $1 == "Pre-Depends:" { needs[name] = needs[name] " " bare($0) }
    $1 == "Provides:" { count = split(bare($0), names, " "); for (at = 1; at <= count; at++) provider[names[at]] = name }
    END {
        count = split(owners, names, " ")
        for (at = 1; at <= count; at++) sources[source[names[at]]] = 1
        for (name in version) if (source[name] in sources) own[name] = 1
        for (interface in provider) if (interface ~ /-a[bp]i-/ && source[provider[interface]] in sources)
            for (name in version) if (name in installed && index(needs[name] " ", " " interface " ")) own[name] = 1
        for (name in own) want(name, "own")
        for (name in wanted) printf "%s %s %d %s\n", name, version[name], kib[name], (name in own ? "own" : "needed")
    }' "$work/status" "$work/entries" >"$work/wanted" || give_up 'The packages for it could not be chosen.'

needed=$(awk '{ kib += $3 } END { printf "%d", kib / 1024 + 300 }' "$work/wanted") # 300 MiB stay for the guest's own work
free=$(df -Pm "$work" | awk 'NR == 2 { print $4 }')
[ "${free:-0}" -ge "$needed" ] || give_up "It needs $needed MiB in /var/tmp, which has ${free:-an unknown number}."

mkdir "$work/packages" && cd "$work/packages" && mkdir -m 700 "$work/new" "$work/control" "$work/copy" || exit
chown _apt .
apt download $(awk '{ print $1 "=" $2 }' "$work/wanted") >"$work/download" ||
    give_up "The packages could not be downloaded. $(grep -m 1 '^E:' "$work/download" | tagged '' | cut -c 5-)"
for folder in bin sbin lib lib64; do
    mkdir -p "$work/new/usr/$folder" && ln -s "usr/$folder" "$work/new/$folder"
done
inside=$(readlink -f "$work/new")
: >"$work/links"
for file in *.deb; do
    name=${file%%_*}
    { dpkg-deb --fsys-tarfile "$file" || : >"$work/damaged"; } |
        tar -x -v -C "$work/new" --keep-directory-symlink --no-overwrite-dir \
            --exclude ./usr/share/doc --exclude ./usr/share/man --exclude ./usr/share/locale >"$work/control/$name.list" &&
        [ ! -e "$work/damaged" ] && dpkg-deb --control "$file" "$work/control/$name" || give_up "$name could not be unpacked."
    rm "$file"
    # A link to a folder of the guest waits until the end, or tar would write a later package's files through it.
    while IFS= read -r path; do
        [ -L "$work/new/$path" ] && [ -d "$work/new/$path" ] || continue
        case $(readlink -f "$work/new/$path")/ in "$inside"/*) continue ;; esac
        printf '%s\n' "$(readlink "$work/new/$path")" "$path" >>"$work/links" && rm "$work/new/$path" || exit
    done <"$work/control/$name.list" || give_up "$name could not be unpacked."
done
while IFS= read -r to && IFS= read -r path; do
    [ -e "$work/new/$path" ] || ln -s "$to" "$work/new/$path"
done <"$work/links"
$apart dash -c "$copy" sh "$work" "$tests" $testable
