"""Guard the calls that are harmless only in some states of the machine, or only if a part of their output is hidden.

A guard is a shell script that takes the call as its arguments. It runs before any filter that the caller adds, so no
filter can change a secret into a form that is not recognised.
"""

import re
import shlex
from collections.abc import Sequence

from nanny_ops.diagnosis.catalogue.lexer import Word
from nanny_ops.diagnosis.catalogue.value_types import match_type

_STRING = r'"([^"\\]|\\.)*"'
#: The environment of a container in each form of its configuration, and the key of a subscription. The expressions
#: are read by Python and by ``sed -E``.
_SECRETS = (
    (r"((^|[ :])(env|lxc\.environment[a-z.]*) ?[:=] ?)[A-Za-z0-9_]+=.*", r"\1***"),
    (rf'("env" ?: ?|"lxc\.environment[a-z.]*", ?){_STRING}', r'\1"***"'),
    (rf'("key" ?: ?"env")(, ?"(pending|value)" ?: ?{_STRING})+', r'\1,"value":"***"'),
    (r'("key" ?: ?")pve[0-9][a-z]-[0-9a-f]+', r"\1***"),
)
_HIDE = (
    'text=$("$@"); code=$?; printf "%s\\n" "$text" | sed -E '
    + " ".join(f"-e {shlex.quote(f's/{secret}/{stars}/g')}" for secret, stars in _SECRETS)
    + "; exit $code"
)
#: Clients, as an expression for the whole call, and the service that its socket would start for them.
_ACTIVATING = {
    r"docker .*": "docker",
    r"(mysqladmin|mariadb-admin|sql mysql) .*": "mariadb",
    r"(rpcinfo|showmount)( -\w+)*( localhost| 127\.0\.0\.1)?": "rpcbind",
}
#: The same for services that a message on D-Bus starts.
_ON_THE_BUS = {
    r"resolvectl\b.*": "systemd-resolved",
    r"networkctl\b.*": "systemd-networkd",
    r"timedatectl .*timesync.*": "systemd-timesyncd",
}
_ACCESS_LOGS = "/var/log/nginx/*access*log /var/log/apache2/*access*log /var/log/httpd/*access*log"
_NOT_LOGGED = (
    "Not requested: beside start and status pages, only a path is that the last 2000 lines of an access log of nginx "
    "or Apache have as a GET without a query and with a status of 5xx."
)


def guarded(argv: Sequence[str], call: Sequence[Word]) -> tuple[Word, ...]:
    """Return a call with its guard, if it needs one; ``argv`` is the command as the catalogue accepted it."""
    line = " ".join(argv)
    if argv[0] == "pvesh" and re.search(r"/(lxc/\d+/(config|pending)|subscription)\b", line):
        return _run_by(_HIDE, _as_json(call))
    if argv[0] == "pct" and {"config", "pending"} & set(argv):
        return _run_by(_HIDE, call)
    if obstacle := _obstacle(line) or _unlogged(argv):
        condition, reason = obstacle
        return _run_by(f'if {condition}; then echo "{reason}"; exit 1; fi; exec "$@"', call)
    return tuple(call)


def without_guest_secrets(command: str, output: str) -> str:
    """Hide the same secrets in the output of an agent that has no guards."""
    if re.search(r"\b(pct|pvesh)\b|/etc/pve", command):
        for secret, stars in _SECRETS:
            output = re.sub(secret, stars, output, flags=re.MULTILINE)
    return output


def _obstacle(line: str) -> tuple[str, str] | None:
    """Return a shell's condition under which a call would change the machine, and what to print then."""
    for client, name in (_ACTIVATING | _ON_THE_BUS).items():
        if re.fullmatch(client, line):
            socket = f"systemctl -q is-active {name}.socket && " if client in _ACTIVATING else ""
            stopped = f'[ "$(command -v systemctl)" ] && {socket}! systemctl -q is-active {name}.service'
            return stopped, f"{name}.service is not running, and this command could start it."
    # Loading these modules makes the kernel track or translate connections, which it did not do before.
    if line.startswith("conntrack "):
        return "[ ! -e /proc/sys/net/netfilter/nf_conntrack_count ]", "The kernel does not track connections."
    if table := re.fullmatch(r"(ip6?)tables(?:-save)? .*t ?(nat|mangle|raw)\b.*", line):
        legacy = f"{table[1]}tables -V | grep -q legacy"
        loaded = f"grep -qsx {table[2]} /proc/net/{table[1]}_tables_names"
        return f"{legacy} && ! {loaded}", f"The table {table[2]} is not loaded, so it has no rules."
    return None


def _unlogged(argv: Sequence[str]) -> tuple[str, str] | None:
    """Return the condition under which curl would request a page that no user has seen fail.

    Any client gets a path into the log with 403 or 404, and the server may trust localhost more than it. With 5xx the
    server has at least tried to serve that request.
    """
    urls = [text for text in argv if argv[0] == "curl" and match_type("URL|OWNURL", text) == "OWNURL"]
    paths = [re.sub(r"[.+]", r"[\g<0>]", re.sub(r"^(https?://)?[^/]*", "", url)) for url in urls]
    lines = [shlex.quote(f'^[^"]*"GET {path} HTTP/[0-9.]+" 5[0-9][0-9] ') for path in paths]
    tests = [f"! tail -q -n 2000 {_ACCESS_LOGS} 2>/dev/null | grep -a -q -E {line}" for line in lines]
    return (" || ".join(tests), _NOT_LOGGED) if tests else None


def _as_json(call: Sequence[Word]) -> list[Word]:
    """Choose the one format of pvesh in which a value cannot continue on the next line."""
    before = ["", *(word.text for word in call)]
    kept = [
        word
        for word, previous in zip(call, before, strict=False)
        if previous != "--output-format" and not word.text.startswith("--output-format")
    ]
    return [*kept, Word("--output-format"), Word("json")]


def _run_by(script: str, call: Sequence[Word]) -> tuple[Word, ...]:
    return (*map(Word, ("sh", "-c", script, "guard")), *call)
