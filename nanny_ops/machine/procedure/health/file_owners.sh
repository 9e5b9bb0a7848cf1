# shellcheck shell=sh disable=SC2086
# Print the packages that own some files.
owners() { # the paths are on stdin
    paths=$(grep -E '^/[A-Za-z0-9_./+@-]+$' | sed 'p; s|^/usr/\(s\{0,1\}bin\)|/\1|; s|^/usr/lib|/lib|; t; s|^/lib|/usr/lib|' |
        awk '!seen[$0]++' | head -n 200)
    [ -n "$paths" ] || return 0
    if command -v dpkg-query >/dev/null; then
        dpkg-query -S $paths | sed '/^diversion/d; s/: \/.*//; s/:[a-z0-9]*//g; s/, /\n/g'
    elif command -v rpm >/dev/null; then
        rpm -qf --qf '%{NAME}\n' $paths | grep -v ' '
    elif command -v apk >/dev/null; then
        # With -q, apk 2 prints all names on one line.
        apk info -W $paths | sed -n 's/.* is owned by \(.*\)-[0-9][^-]*-r[0-9]*$/\1/p'
    else
        pacman -Qoq $paths
    fi
}
