# shellcheck shell=sh disable=SC2046,SC2317
# Test the configuration of some services, inside the copy that trial_copy.sh has made; this script changes files.
# Follows config_tests.sh. Arguments: "old" or "new", the folder of trial.sh, and the services.
release=$1 work=$2
shift 2
cd / || exit
give_up() { # reason
    printf 'failed\t%s\n' "$1"
    exit 1
}
tried() { # unit, command
    unit=$1
    shift
    program=$(command -v "$1") || return 0
    if [ "$release" = new ] && [ ! -e "$work/new$(readlink -f "$program")" ]; then
        printf 'untried\t%s\t%s\n' "$unit" "The new packages do not have $program."
        return
    fi
    timeout -k 2 60 "$@" >/dev/shm/out 2>/dev/shm/err </dev/null
    code=$?
    if [ "$code" = 0 ] && refusal=$(hidden_refusal </dev/shm/err) && [ -n "$refusal" ]; then
        code=1
        echo "$refusal" >/dev/shm/err
    fi
    printf '%s\t%s\t%s\t%s' "$release" "$unit" "$*" "$code"
    # Some tests print the whole configuration, which may hold secrets, so only their complaints are passed on.
    { tail -n 8 /dev/shm/err; grep -i -E '^/[^ ]*:[0-9]+: |^[^=#]*(error|fatal|fail)' /dev/shm/out | tail -n 4; } |
        cut -c 1-400 | tr '\t' ' ' | awk 'NF { printf "\t%s", $0 } END { print "" }'
}
tried_on_copy() { tried "$@"; }

prepare() {
    mkdir -p /run/sshd /dev/shm && mount -n -t tmpfs -o size=16m tmpfs /dev/shm || return
    ln -s /proc/self/fd /dev/fd && ln -s fd/1 /dev/stdout && ln -s fd/2 /dev/stderr || return
    # An overlay would copy a whole log that a test opens for writing, so empty ones take their place.
    cd /var/log && mount -n -t tmpfs -o size=16m,mode=755 tmpfs /var/log || return
    find . -type d -print0 | tar -c --null --no-recursion -T - | tar -x -C /var/log
    find . -type f ! -name '*.gz' ! -name '*.[0-9]' -exec cp --attributes-only --preserve=mode,ownership --parents -t /var/log {} +
    cd / || return
}
is_unchanged() { # file, its recorded MD5
    [ -f "$1" ] && [ "$(md5sum <"$1")" = "$2  -" ]
}
# What dpkg and ucf would do with a package's configuration: replace what the admin has not changed, and keep the rest.
take_over() { # package
    control=$work/control/$1
    installed=$(dpkg-query -W -f='${Version}' "$1")
    {
        sed -n 's/^remove-on-upgrade //p' "$control/conffiles"
        awk '$1 == "dpkg-maintscript-helper" && $2 == "rm_conffile" { gsub(/\\/, ""); print $3, ($4 == "--" ? "" : $4) }' "$control/preinst"
    } | while read -r file until; do
        if [ -z "$until" ] || dpkg --compare-versions "$installed" le-nl "$until"; then rm -f "$file"; fi
    done
    grep '^/' "$control/conffiles" | while read -r file; do
        recorded=$(awk -v file="$file" '$1 == file { print $2; exit }' /dev/shm/conffiles)
        if is_unchanged "$file" "$recorded" || { [ -z "$recorded" ] && [ ! -e "$file" ]; }; then
            mkdir -p "${file%/*}" && cp -p "$work/new$file" "$file" || exit
        fi
    done || return
    awk -v name="$1" '$1 == name { print $2 }' /var/lib/ucf/registry | while read -r file; do
        is_unchanged "$file" "$(awk -v file="$file" '$2 == file { print $1 }' /var/lib/ucf/hashfile)" || continue
        template=$(awk -F / -v name="${file##*/}" '/^\.\/usr\/share\// && $NF == name { print; exit }' "$control.list")
        if [ -n "$template" ]; then
            cat "$work/new/$template" >"$file" || exit
        elif dpkg-query -L "$1" | grep '^/usr/share/' | grep -q -F "/${file##*/}"; then
            rm "$file" # only the old version has a template for it
        fi
    done
}
upgrade() {
    dpkg-query -W -f='${Conffiles}\n' >/dev/shm/conffiles || return
    own=$(awk '$4 == "own" { print $1 }' "$work/wanted")
    for package in $own; do
        take_over "$package" || return
        # A module that the new version has dropped must not be found.
        dpkg-query -L "$package" | grep -E '^/(usr/)?lib/.*\.so$' | while read -r file; do
            [ -e "$work/new$file" ] || [ -L "$work/new$file" ] || rm -f "$file"
        done
        grep -E '^\./(etc|var)/.*/$' "$work/control/$package.list" | while read -r folder; do mkdir -p "$folder"; done
    done
    # The scripts of Dovecot's packages write these files anew, in the form of 2.4.
    for file in /usr/share/dovecot/protocols.d/*.protocol; do
        [ ! -f "$file" ] || sed -i 's/^protocols = .protocols \(.*\)/protocols {\n\1 = yes\n}/' "$file"
    done
}

if [ "$release" = old ]; then
    prepare || give_up "The copy of the guest's files could not be prepared."
else
    upgrade || give_up "The new configuration files could not be put into the copy."
fi
for service; do test_configuration "$service"; done
exit 0
