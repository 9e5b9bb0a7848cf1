# shellcheck shell=sh disable=SC2016
# Try other machines from inside a target, with bash or BusyBox. Arguments: pairs of an address and a TCP port or "dns".
# Prints "net reach ADDRESS PORT yes|no", and nothing where the result proves nothing: a connection that times out may
# have met the target's own firewall.
export LC_ALL=C
has() { command -v "$1" >/dev/null; }
resolves() {
    if has bash; then # the question is for the servers of the root zone, and any answer will do
        timeout 3 bash -c 'exec 3<>"/dev/udp/$0/53" && printf "no\1\0\0\1\0\0\0\0\0\0\0\0\2\0\1" >&3 && read -r -n 1 <&3' "$1" && echo yes || echo no
    elif has nslookup; then
        timeout 4 nslookup -type=ns . "$1" 2>&1 | grep -q '^Server:' && echo yes || echo no
    fi
}
accepts() {
    if has bash; then
        said=$(timeout 5 bash -c ': <>"/dev/tcp/$0/$1"' "$1" "$2" 2>&1)
    elif nc -h 2>&1 | grep -q -e '-z'; then
        said=$(timeout 5 nc -v -z "$1" "$2" 2>&1)
    else
        said=$(timeout 5 nc "$1" "$2" -e true 2>&1)
    fi
    case $?:$said in 0:*) echo yes ;; *refused* | *'No route to host'* | *'Host is unreachable'*) echo no ;; esac
}
while [ $# -ge 2 ]; do
    if [ "$2" = dns ]; then result=$(resolves "$1"); else result=$(accepts "$1" "$2"); fi
    [ -z "$result" ] || printf 'net\treach\t%s\t%s\t%s\n' "$1" "$2" "$result"
    shift 2
done
