"""The findings about what servers and the admin's own checks answer now."""

import re
from collections.abc import Iterator

from nanny_ops.diagnosis.profile import Item
from nanny_ops.machine.procedure.health.finding import RETRYING, WRONG, Finding, Weight, loss, note, unknown
from nanny_ops.machine.procedure.health.look import Look

#: The exit codes of monitoring plugins; any other says that a check could not run.
OK, WARNING, CRITICAL = range(3)
_STATES = {WARNING: "a warning", CRITICAL: "critical"}
_FAILOVER = re.compile(r"patroni|repmgr|pgautofailover|-sentinel|pacemaker|maxscale|orchestrator")


def of_answers(before: Look, now: Look) -> Iterator[Finding]:
    """Yield the servers that answer worse than before; a port that is closed is a finding of its own."""
    present = now.all_answers
    for name, old in before.all_answers.items():
        if name not in present or not old.serves:
            continue
        item = Item("answer", name, "", unit=old.unit)
        if not present[name].steps:
            yield unknown(item, "can no longer be asked", WRONG)
        elif worse := present[name].worsening(old, now.time):
            weight: Weight = "firm" if worse.is_firm else "lost"
            if not worse.is_firm and _may_fail_over(old.protocol, before):
                weight = "weak"
            yield loss(item, "changed", worse.predicate, weight, WRONG)


def _may_fail_over(protocol: str, before: Look) -> bool:
    """Return whether a database may have become a replica at its restart, which no rollback would change."""
    services = (item.name for item in before.served.items if item.kind == "service" and item.works)
    return protocol in ("PostgreSQL", "MySQL", "Redis") and any(map(_FAILOVER.search, services))


def of_publishers(before: Look, now: Look) -> Iterator[Finding]:
    """Yield the brokers that have come to block their publishers; the handshake succeeds all the same."""
    for name, state in now.publishers.items():
        if state == "blocked" and before.publishers.get(name) == "accepted":
            item = Item("service", name, "")
            yield loss(
                item, "changed", "blocks all publishers, with an alarm on memory or disk space", "lost", RETRYING
            )


def of_plugins(before: Look, now: Look) -> Iterator[Finding]:
    """Yield the checks in ``checks.d`` that are worse than before, and those that could not run."""
    for name, (was, _) in before.plugins.items():
        item = Item("check", name, "")
        code, said = now.plugins.get(name, (-1, "it is gone"))
        said = f": {said.rstrip('.')}" if said else ""
        if code == OK:
            continue
        if code not in _STATES:
            yield unknown(item, f"could not run{said}", WRONG if was in (OK, *_STATES) else 0)
        elif was not in (OK, *_STATES):
            yield unknown(item, f"could not run before the patch, and is {_STATES[code]} now{said}", WRONG)
        elif code > was:
            weight: Weight = "firm" if code == CRITICAL else "weak"
            yield loss(item, "failed", f"is {_STATES[code]} now{said}", weight, WRONG)
        else:
            how = "failed" if code == CRITICAL else "changed"
            yield note(item, how, f"is {_STATES[code]}, and was no better before the patch{said}")


def unrunnable(look: Look) -> str:
    """Return a sentence for each check in ``checks.d`` that could not run."""
    faults = ((name, said) for name, (code, said) in look.plugins.items() if code not in (OK, *_STATES))
    return " ".join(f"Its check {name} cannot run: {said.rstrip('.')}." for name, said in faults)
