# shellcheck shell=sh disable=SC2016
# Print the version of an application that has no version file, from the records of the tool that has installed it.
# Arguments: its name, and the names that its package may have. The last field of a row is the package, if a repository
# keeps that up to date.
root=${NANNY_ROOT:-}
name=$1
shift

found() { # version, package
    [ -n "$1" ] || return 0
    printf 'installed\t%.64s\t%s\nend\n' "$1" "${2:-}"
    exit
}

is_offered() { # package, installed version; a package from a downloaded file is not
    for offer in $(apt-cache madison "$1" | awk -v name="$1" '$1 == name && $NF == "Packages" { print $3 }'); do
        if dpkg --compare-versions "$offer" ge "$2"; then return 0; fi
    done
    return 1
}

exec 2>/dev/null
for modules in "$root/usr/local/lib/node_modules" "$root/usr/lib/node_modules"; do
    found "$(grep -o '"version" *: *"[^"]*"' "$modules/$name/package.json" | head -n 1 | cut -d '"' -f 4)"
done
if [ "$name" = pihole ]; then # each of its three parts has releases of its own
    found "$(tr ' \r' '\n' <"$root/etc/pihole/versions" |
        awk -F = '{ of[$1] = $2 } END { if (of["CORE_VERSION"]) print of["CORE_VERSION"] "/" of["WEB_VERSION"] "/" of["FTL_VERSION"] }')"
fi
for package in "$@"; do
    version=$(dpkg-query -W -f='package\t${Package}\t${Version}\t${db:Status-Status}\n' "$package" |
        awk -v name="$package" '$2 == name && $4 == "installed" { print $3; exit }')
    if [ -n "$version" ] && is_offered "$package" "$version"; then found "$version" "$package"; fi
    found "$version"
    found "$(awk -v wanted="P:$package" '/^P:/ { is_it = $0 == wanted } is_it && /^V:/ { print substr($0, 3) }' "$root/lib/apk/db/installed")"
done
echo end
