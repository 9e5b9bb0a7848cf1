"""What each service, port, page and check is able to do in one look.

A loss is reported with the abilities that went with it. So any later look can show the repair, without the baseline.
The control plane stores these words and compares them with those of later releases: do not change one.
"""

from collections.abc import Collection, Iterator

from nanny_ops.machine.procedure.health.asking.differences import OK, WARNING
from nanny_ops.machine.procedure.health.look import Look
from nanny_ops.machine.procedure.health.network import losses as network_losses
from nanny_ops.machine.procedure.health.services import RECENT
from nanny_ops.machine.procedure.health.web import pages
from nanny_ops.protocol.logic.package_list import plain
from nanny_ops.protocol.patch_report import MAX_PATHS, MAX_STEPS, Abilities


def of(look: Look) -> Abilities:
    """Return the abilities by the names that a loss would have."""
    found: dict[str, set[str]] = {}
    for name, ability in (
        *_of_answers(look),
        *_of_pages(look),
        *_of_profile(look),
        *network_losses.abilities(look.network),
    ):
        found.setdefault(plain(name)[:255], set()).add(plain(ability)[:255])
    return {name: sorted(found[name])[:MAX_STEPS] for name in list(found)[:MAX_PATHS]}


def lost(before: Look, now: Look, names: Collection[str]) -> Abilities:
    """Return the abilities that some names had and have no longer; none for a loss that only a watch can see."""
    had, has = of(before), of(now)
    missing = {name: sorted(set(had.get(name, ())) - set(has.get(name, ()))) for name in names}
    return {name: abilities for name, abilities in missing.items() if abilities}


def _of_answers(look: Look) -> Iterator[tuple[str, str]]:
    for name, (code, _) in look.plugins.items():
        if code in (OK, WARNING):
            yield name, "not critical"
        if code == OK:
            yield name, "ok"
    for name, answer in look.all_answers.items():
        yield from ((name, step) for step, outcome in answer.steps.items() if not outcome.problem)
    yield from ((name, "accepts publishers") for name, state in look.publishers.items() if state == "accepted")
    yield from ((name, f"starts: {kind}") for (name, kind), problem in look.checks.items() if not problem)


def _of_pages(look: Look) -> Iterator[tuple[str, str]]:
    for url, state in look.pages.items():
        if pages.serves(state):
            yield url, "answers"
        if not pages.worsening("200", state) and url not in (look.setup_pages or ()):
            yield url, "ok"


def _of_profile(look: Look) -> Iterator[tuple[str, str]]:
    suspended = look.stopped
    for item in look.served.items:
        if not item.works or item.state == "starting" or item.name in suspended:
            continue
        yield item.name, "up"
        if item.kind == "port" and not item.on_loopback:
            yield item.name, "public"
    for name, unit in look.units.items():
        if not unit.is_up:
            continue
        if unit.is_enabled:
            yield name, "enabled"
        is_watched = name.endswith(".mount") or look.served.find("service", name) is not None
        if is_watched and (unit.restarts < 2 or look.time - unit.started >= RECENT):
            yield name, "steady"
    yield from ((name, "healthy") for name, container in look.containers.items() if container.health == "healthy")
