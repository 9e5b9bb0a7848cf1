# shellcheck shell=bash disable=SC2154
# The updater. It has the marks, the exit codes and the order of steps of community-scripts. "name" is set before.
root=${NANNY_ROOT:-}
host=$root/srv/$name-releases folder=$root/opt/$name version_file=$root/root/.$name
release=$(<"$host/release") newest=$(<"$host/version")
good() { printf '\r\e[2K  ✔️  \e[1;92m%s\e[m\n' "$1"; }
bad() { printf '\r\e[2K  ✖️  \e[01;31m%s\e[m\n' "$1" >&2; }
set -eE
trap 'bad "exit code $?: while executing command $BASH_COMMAND"' ERR
clear

case $release in
    too_small) bad 'The container is under-provisioned: it needs 4 CPU/8192MB RAM' && exit 113 ;;
    disk_full) bad 'The storage is too low: 93% used' && exit 114 ;;
    wrong_system) bad 'Debian 12 does not match the recommended debian 13' && exit 203 ;;
    disabled) bad 'The script is currently disabled' && exit 203 ;;
    rate_limit) bad 'GitHub answers 403: rate limit' && exit ;;
    question) read -r -p 'Move the data? [y/N] ' _answer ;;
esac
if [ "$(<"$version_file")" = "$newest" ]; then
    good "No update available: $name ($newest)"
    exit
fi

good "Update available: $name $newest"
sh "$host/service.sh" stop
cp -a "$folder/data" "$folder.backup"
rm -rf "${folder:?}"/*
if [ "$release" = no_download ]; then
    bad "Download failed: https://github.com/example/$name/archive/$newest.tar.gz"
    exit 250
fi
cp "$host/server.pl" "$folder"
echo "$newest" >"$version_file"
[ "$release" != breaks ] || echo "$folder/settings: the setting theme has been removed" >"$folder/fault"
[ "$release" = loses_data ] || cp -a "$folder.backup" "$folder/data"
rm -rf "$folder.backup"
[ "$release" != hangs ] || sleep 86400
sh "$host/service.sh" start
[ "$release" != build_fails ] || false build
cp "$host/update" "$root/usr/bin/update.new"
mv "$root/usr/bin/update.new" "$root/usr/bin/update"
good 'Updated successfully'
