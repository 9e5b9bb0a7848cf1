# shellcheck shell=sh disable=SC2154
# Stands for curl: prints the updater, whatever the address. "name" is set before.
host=${NANNY_ROOT:-}/srv/$name-releases
if [ "$(cat "$host/release")" = no_script ]; then
    echo 'curl: (6) Could not resolve host: raw.githubusercontent.com' >&2
    exit 6
fi
cat "$host/updater.sh"
