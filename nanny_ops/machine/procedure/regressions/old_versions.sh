# shellcheck shell=sh disable=SC2086
# Print "found" and the arguments with which apt-get would install some versions, or "none". Arguments: NAME=VERSION...
# It only simulates, and writes no cache.
export LC_ALL=C
command -v apt-get >/dev/null || exit
works() {
    apt-get -s -o Dir::Cache::pkgcache= -o Dir::Cache::srcpkgcache= install -y --allow-downgrades --allow-change-held-packages \
        --no-remove "$@" >/dev/null && echo found "$@"
}
works "$@" && exit
cached=''
for wanted; do
    for file in "/var/cache/apt/archives/$(printf '%s\n' "$wanted" | sed 's/=/_/; s/:/%3a/')"_*.deb; do
        [ -f "$file" ] || file=$wanted
        cached="$cached $file"
    done
done
works $cached || echo none
