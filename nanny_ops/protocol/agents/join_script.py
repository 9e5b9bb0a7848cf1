"""The shell code with which a node joins; the installer imports this, so it needs no library.

The line has the SHA-256 of the script, and the script has the CA and the SHA-256 of each package. So everything that a
node runs or trusts follows from the line, and its token is sent only over a verified connection.
"""

import hashlib
import re
import shlex
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from importlib.resources import files

#: The variable that has the command's enrollment token; arguments would show it to every user of the node.
TOKEN_VARIABLE = "NANNY_JOIN_TOKEN"  # noqa: S105  a name, not a secret
#: Where a node keeps the line's script. Only root can write there, so nobody can change it after it was verified.
SCRIPT_FILE = "/run/nanny-join.sh"
#: Where a package is unpacked; in /tmp, programs may not be allowed to run.
UNPACKED = "/var/cache"
_NOT_FETCHED = "Nothing was run. Get a new line; a proxy must let /api pass without a sign-in."
_WITH_PACKAGE = """\
set -eu
umask 022
read -r {variable}
export {variable}
work=$(mktemp -d {folder}/nanny-join.XXXXXX)
trap 'rm -rf "$work"' EXIT
trap 'exit 130' HUP INT TERM
chmod 755 "$work"
cat >"$work/agent.deb"
built_for=$(dpkg-deb --field "$work/agent.deb" Architecture)
if [ "$built_for" != "$(dpkg --print-architecture)" ]; then
    echo "The package is for $built_for, and this node is not. Nothing was changed." >&2
    exit 1
fi
authority={authority}
ca=${{authority:+$work/ca.pem}}
[ -z "$ca" ] || printf %s "$authority" >"$ca"
dpkg-deb --extract "$work/agent.deb" "$work/root"
home=$work/root/opt/nanny-agent
"$home/bin/python" -I "$home/bin/nanny-agent" join --ca-file "$ca" --package "$work/agent.deb" {words}
"""


@dataclass(frozen=True)
class Address:
    """Where nodes reach a control plane; without ``authority``, its CA in PEM, they must know its issuer."""

    url: str
    authority: str


def script(address: Address, packages: Mapping[str, str]) -> str:
    """Return the script that a line fetches; ``packages`` has the SHA-256 of the package for each architecture."""
    listed = "\n".join(f"{name} {digest}" for name, digest in sorted(packages.items()))
    words = {"URL": address.url, "AUTHORITY": address.authority, "PACKAGES": listed}
    template = files(__package__).joinpath("join.sh").read_text("utf-8")
    return re.sub("@([A-Z]+)@", lambda found: shlex.quote(words[found[1]]), template)


def line(address: Address, text: str, token: str, options: Sequence[str]) -> str:
    """Return the line that runs the script with this text, and no other. Further options can be appended."""
    # The node cannot verify the certificate before it has the script; the SHA-256 verifies the script instead.
    fetch = ["curl", "-fsSko" if address.authority else "-fsSo", SCRIPT_FILE, f"{address.url}/api/join/script"]
    fetch += ["-L", "--max-redirs", "0"]  # so a redirect is an error, and curl names it
    verify = f'echo "{hashlib.sha256(text.encode()).hexdigest()}  {SCRIPT_FILE}" | sha256sum -c'
    explain = f'{{ echo "{_NOT_FETCHED}" >&2; false; }}'
    start = f"{TOKEN_VARIABLE}={shlex.quote(token)} {shlex.join(['sh', SCRIPT_FILE, '--strict', *options])}"
    return f"{shlex.join(fetch)} && {verify} || {explain} && {start}"


def with_package(address: Address, token: str, package: bytes, options: Sequence[str]) -> tuple[str, bytes]:
    """Return a shell command that joins with this package and fetches nothing, and its standard input."""
    words, authority = shlex.join([f"--url={address.url}", *options]), shlex.quote(address.authority)
    command = _WITH_PACKAGE.format(variable=TOKEN_VARIABLE, folder=UNPACKED, authority=authority, words=words)
    return command, f"{token}\n".encode() + package
