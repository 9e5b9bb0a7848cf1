"""Build the query for each kind of probe and evaluate its result; this module runs nothing."""

import re

from nanny_ops.diagnosis import profile
from nanny_ops.diagnosis.page_flaws import flaw_of
from nanny_ops.diagnosis.profile import Profile
from nanny_ops.machine.procedure import shell
from nanny_ops.machine.procedure.target_query import Query, QueryResult
from nanny_ops.patch_scripts.assembled import INIT_SCRIPTS, compact, profile_script
from nanny_ops.protocol.probe import CHECKS_FOLDER, Probe
from nanny_ops.protocol.text.redaction import masked_text

#: Whether a probe passed, None if unknown, and the reason.
Health = tuple[bool | None, str]

#: Time limit for a profile in seconds, and its maximum size in bytes.
PROFILE_SECONDS, PROFILE_MAX_OUTPUT = 45, 131_072
_LOAD = 'read -r load rest </proc/loadavg && echo "$load" && nproc'
#: Argument: a port in hexadecimal, as the kernel lists it. Prints "listens" if the port is open.
_LISTENS = """
cat /proc/net/tcp /proc/net/tcp6 2>/dev/null | while read -r slot local remote state rest; do
    [ "$state" = 0A ] && [ "${local##*:}" = "$1" ] && echo listens
done
exit 0
"""
#: Answers as ``systemctl is-active`` does. It runs no init script, since some of those ignore the argument "status".
#: The table is empty if the only service has died, but also under an unknown init system; its files tell which.
_SCRIPT_STATE = """
table=$(script_services) || exit
if [ -z "$table" ]; then
    cd "${root:-}/" && [ -r proc/1/stat ] || exit
    for file in "run/$1.pid" run/*/"$1.pid"; do [ ! -f "$file" ] || break; done
    [ -f "$file" ] || exit
fi
printf '%s\\n' "$table" | NAME=$1 awk '$1 == "service" && $2 == ENVIRON["NAME"] { state = $3 }
    END { print (state == "" ? "stopped" : state); exit state !~ /^(running|done)$/ }'
"""
#: With another protocol, such as gopher, a URL could send any bytes to a server in the guest.
_FETCH = (
    "curl", "--proto", "=http,https", "--silent", "--show-error", "--insecure", "--globoff", "--noproxy", "*",
    "--include", "--max-time",
)  # fmt: skip
#: Maximum number of bytes of a page inside a VM to search.
PAGE = 16_384
#: Time limit in seconds for ``plugins.sh`` with one script, which itself gets 30 seconds.
_CHECK_SECONDS = 45
#: The exit codes of a monitoring plugin that are a result: OK, warning and critical.
_CHECK_RESULTS = {"0": True, "1": False, "2": False}
_STATUS = r"HTTP/\S+ (\d{3})"


def build_query(probe: Probe) -> Query:
    """Return the query that runs inside the target for a probe."""
    seconds = probe.timeout_seconds
    match probe.kind:
        case "unit":
            return Query(argv=["systemctl", "is-active", "--", probe.unit], seconds=seconds)
        case "command":
            return Query(argv=probe.argv, seconds=seconds, stream="stderr")
        case "check":
            return shell.query("plugins", CHECKS_FOLDER, "--only", probe.unit, seconds=_CHECK_SECONDS, max_output=1024)
        case "load":
            return Query(argv=["sh", "-c", _LOAD], seconds=seconds)
        case "services":
            return profile_query()
        case "tcp":
            return Query(argv=["sh", "-c", _LISTENS, "sh", f"{probe.port:04X}"], seconds=seconds)
        case "http":
            return Query(argv=[*_FETCH, str(seconds), "--", url(probe)], seconds=seconds + 1, max_output=PAGE)


def fallback_query(probe: Probe, answer: QueryResult) -> Query | None:
    """Return the query whose answer replaces that of a target without systemd; None if there is no need."""
    if probe.kind != "unit" or answer.code != 127:
        return None
    script = compact(INIT_SCRIPTS.read_text("ascii") + _SCRIPT_STATE)
    argv = ["sh", "-c", script, "is-active", probe.unit.removesuffix(".service")]
    return Query(argv=argv, seconds=probe.timeout_seconds)


def evaluate(probe: Probe, answer: QueryResult) -> Health:
    """Evaluate the result of a probe that needs no earlier one."""
    if answer.code is None:
        return unknown(answer.output)
    match probe.kind:
        case "unit":
            return _unit(probe, answer)
        case "command":
            return _command(probe, answer)
        case "check":
            return _check(probe, answer)
        case "load":
            return _load(probe, answer)
        case "services":
            return (True, "") if parse_profile(answer) else unknown("the services cannot be listed.")
        case "tcp":
            return (
                "listens" in answer.output,
                "" if "listens" in answer.output else f"Nothing listens on {probe.port}.",
            )
        case "http":
            return _page(probe, answer)


def from_error(message: str) -> Health:
    """Return the health for a network check's error message, which is empty if the check passed."""
    return not message, message


def unknown(reason: str) -> Health:
    """Return an unknown health with its reason."""
    return None, f"Unknown: {reason}"


def profile_query() -> Query:
    """Return the query that prints the profile of the target."""
    return Query(argv=["sh", "-c", profile_script()], seconds=PROFILE_SECONDS, max_output=PROFILE_MAX_OUTPUT)


def parse_profile(answer: QueryResult) -> Profile | None:
    """Return the profile in the answer to :func:`profile_query`; None if it is incomplete."""
    return profile.parse(answer.output.splitlines()) if answer.code == 0 and answer.complete else None


def page_row(probe: Probe, code: int | None, output: str, *, with_flaw: bool = False) -> str:
    """Return the row of a profile for a page that curl has fetched; empty if curl is missing or was stopped."""
    head, _, body = output.partition("\r\n\r\n")
    status, content_type = re.match(_STATUS, head), re.search(r"(?im)^content-type:(.*)$", head)
    if status is None and code in (None, 124, 127):
        return ""
    flaw = flaw_of(int(status[1]), body) if status and with_flaw else ""
    return profile.page(
        url(probe), int(status[1]) if status else None, content_type[1] if content_type else "", flaw
    ).row


def url(probe: Probe) -> str:
    """Return the URL of a page."""
    return probe.url or f"http://{probe.host or '127.0.0.1'}:{probe.port or 80}{probe.path}"


def _unit(probe: Probe, answer: QueryResult) -> Health:
    output = answer.output.strip()[:64]
    if answer.code == 0:
        return True, ""
    return (
        (False, f"{probe.unit} is {output}.")
        if output and not answer.timed_out
        else (None, "The init system does not report its state.")
    )


def _command(probe: Probe, answer: QueryResult) -> Health:
    if answer.timed_out:
        return None, f"The command did not end within {probe.timeout_seconds} s."
    output = masked_text(answer.output).strip()[:200]
    return (
        answer.code == 0,
        "" if answer.code == 0 else f"The command ended with exit code {answer.code}. {output}".strip(),
    )


def _check(probe: Probe, answer: QueryResult) -> Health:
    """Evaluate the output of ``plugins.sh``: one row if the script exists, and then the line ``end``."""
    script = f"{CHECKS_FOLDER}/{probe.unit}"
    if answer.code == 0 and answer.output == "end\n":
        return unknown(f"{script} does not exist, or is a backup copy or not a program.")
    row = re.fullmatch(r"plugin\t[^\t]*\t(\d+)\t(.*)\nend\n", answer.output)
    if answer.code != 0 or row is None:
        return unknown(f"the result of {script} could not be read.")
    code, first_line = row[1], masked_text(row[2]).strip()
    if code not in _CHECK_RESULTS:
        return unknown(f"{script} gave no result: {first_line.rstrip('.')}.")
    return (True, "") if _CHECK_RESULTS[code] else (False, f"{script} exited with {code}. {first_line}".strip())


def _load(probe: Probe, answer: QueryResult) -> Health:
    """Compare the load per CPU; a container without lxcfs sees the load of its node, but its own CPUs."""
    try:
        load, cpus = answer.output.split()
        each = float(load) / max(1, int(cpus))
    except ValueError:
        return None, "The load cannot be read."
    return each <= probe.most, f"The load per CPU is {each:.2f}; the limit is {probe.most}."


def _page(probe: Probe, answer: QueryResult) -> Health:
    """Evaluate the output of curl, which starts with the HTTP header; exit code 127 means that curl is missing."""
    match = re.match(_STATUS, answer.output)
    if match is None:
        reason = f"curl ended with {answer.code}" if answer.code != 127 else "curl is not installed in the guest"
        return (None if answer.code == 127 else False), f"{url(probe)}: {reason}."
    status, body = int(match[1]), answer.output.partition("\r\n\r\n")[2]
    if (probe.status and status != probe.status) or (not probe.status and status >= 400):
        return False, f"{url(probe)} answered {status}."
    return (True, "") if probe.body in body else (False, f"{url(probe)} does not contain the expected text.")
