#!/bin/sh
# Fetches the package of nanny-agent, verifies it, and runs its command 'join' without installing it.
# That command shows what it will change and asks first. The join line has the SHA-256 of this file.
set -eu
umask 022 # the agent's user reads the CA and the folders that are made here
url=@URL@
authority=@AUTHORITY@
packages=@PACKAGES@

fail() { printf 'nanny-join: %s\n' "$*" >&2; exit 1; }

[ "$(id -u)" = 0 ] || fail "Run the command as root."
if ! command -v dpkg-deb >/dev/null || [ ! -x /usr/bin/python3 ]; then
    fail "The command needs Proxmox VE or Debian, with python3. Elsewhere install the agent from a wheelhouse."
fi
[ -n "${NANNY_JOIN_TOKEN:-}" ] || fail "NANNY_JOIN_TOKEN is missing; run the whole line."
architecture=$(dpkg --print-architecture)
sha256=$(echo "$packages" | sed -n "s/^$architecture //p")
[ -n "$sha256" ] || fail "The control plane has no package for $architecture; put one into its package_dir."

# Not in /tmp, where programs may not be allowed to run. The folder holds no secret.
work=$(mktemp -d /var/cache/nanny-join.XXXXXX)
trap 'rm -rf "$work"' EXIT
trap 'exit 130' HUP INT TERM
chmod 755 "$work"
ca=${authority:+$work/ca.pem}
[ -z "$ca" ] || printf '%s' "$authority" >"$ca"

status=$(printf 'Authorization: Bearer %s\n' "$NANNY_JOIN_TOKEN" | curl -gsS --max-time 600 --header @- \
    ${ca:+--cacert "$ca"} --write-out '%{http_code}' --dump-header "$work/head" --output "$work/agent.deb" \
    "$url/api/join/package?architecture=$architecture") ||
    fail "The package could not be fetched from $url. Nothing was changed."
header() { sed -n "s/^$1: *//Ip" "$work/head" | tail -n 1 | sed 's,//[^/]*@,//,; s/[?#;].*//' | tr -cd '[:print:]' | cut -c 1-200; }
other="Something in front of the control plane, or in its place, answered $status (server: $(header server | grep . || echo unnamed))"
case "$status $(header content-type) $(header server)" in
    *' pve-api-daemon'*) fail "Proxmox VE itself answers at $url; set the control plane's public_url. Nothing was changed." ;;
    3*) fail "$other, a redirect to $(header location). Let /api pass without a sign-in. Nothing was changed." ;;
    '200 text/html'* | 40[137]' text/'*) fail "$other with a page. Let /api pass without a sign-in. Nothing was changed." ;;
    200* | ???' application/json'*) ;;
    *) fail "$other. Check that it passes $url/api on to the control plane. Nothing was changed." ;;
esac
case $status in
    200) ;;
    401 | 403) fail "This line has expired or was revoked; get a new one at $url/console/join. Nothing was changed." ;;
    *) fail "$url answered with status $status; get a new command at $url/console/join. Nothing was changed." ;;
esac
echo "$sha256  $work/agent.deb" | sha256sum --check --status ||
    fail "The package does not have the SHA-256 that the command stands for. Nothing was changed."

dpkg-deb --extract "$work/agent.deb" "$work/root"
agent() { "$work/root/opt/nanny-agent/bin/python" -I "$work/root/opt/nanny-agent/bin/nanny-agent" "$@"; }
if ! agent allow --help >/dev/null 2>&1; then
    for word; do
        shift
        if [ "$word" = --strict ]; then
            echo "nanny-join: The control plane's package of the agent is too old for a strict policy." >&2
        else
            set -- "$@" "$word"
        fi
    done
fi
agent join --url "$url" --ca-file "$ca" --package "$work/agent.deb" --script "$0" "$@"
