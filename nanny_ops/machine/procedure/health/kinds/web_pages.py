"""Pages: whether each still answers with real content. Good updates change pages, redirect, and ask for a login."""

from collections.abc import Iterator

from nanny_ops.diagnosis import profile
from nanny_ops.diagnosis.comparison import Failure, Observation
from nanny_ops.diagnosis.profile import Item
from nanny_ops.machine.procedure.health.container import CONTAINER
from nanny_ops.machine.procedure.health.finding import SILENT, WRONG, Finding, Weight, loss, unknown
from nanny_ops.machine.procedure.health.kinds.kind import Kind
from nanny_ops.machine.procedure.health.sample import Sample
from nanny_ops.machine.procedure.health.sample_context import SampleContext
from nanny_ops.machine.procedure.health.web import pages, web_ports


def _observe(look: Sample) -> Iterator[Observation]:
    for url, state in look.pages.items():
        status, media_type, flaw = pages.parts(state)
        can = {}
        if url in (look.setup_pages or ()):
            can["is set up"] = False
        elif look.setup_pages is not None and status.startswith(("2", "3", "401")) and not flaw:
            can["is set up"] = True
        can["answers"] = pages.serves(state)
        if can["answers"] and status not in ("401", "429"):
            can["is found"] = not status.startswith("4")
        if status == "200":
            can["lacks flaw: download"] = not media_type.endswith(("octet-stream", "php"))
            can |= {f"lacks flaw: {name}": flaw != name for name in pages.FLAWS}
        can["ok"] = all(can.values())
        yield from (Observation("page", url, ability, works, value=state) for ability, works in can.items())


def _weigh(scene: SampleContext, lost: Failure) -> Finding | None:
    before, now, state = scene.before, scene.now, lost.seen.value
    page = next((page for page in pages.choose(before) if page.url == lost.seen.name), None)
    if page is None or lost.seen.ability == "ok":  # that one only sums up the others
        return None
    item = Item("page", page.url, before.pages[page.url], page.port.program, page.port.unit)
    if lost.is_absent:
        return _unasked(item, page, before, now)
    predicate = f"gave {pages.describe(item.state)} and now gives {pages.describe(state)}"
    if lost.seen.ability == "is set up":
        predicate = "now shows the application's setup page, as if it had no data"
    # Status 503 is how an application says that it is in maintenance, as during its migration. The machine behind a
    # proxy may be patched at the same time, and a rollback of the proxy would not fix it.
    if state.startswith("503") or _may_be_relayed(page, state, before, now):
        return loss(item, "changed", predicate, "lost", SILENT)
    # Some applications open their port at once, and say nothing until they have loaded.
    is_silent = state == profile.NO_ANSWER and not web_ports.is_known(page.port, before)
    may_be_loading = is_silent and not _is_untouched(page.port.unit, before, now)
    weight: Weight = "firm" if lost.seen.ability in ("answers", "is set up") else "lost"
    return loss(item, "changed", predicate, weight, SILENT if may_be_loading else WRONG)


def _unasked(item: Item, page: pages.Page, before: Sample, now: Sample) -> Finding | None:
    port = next((port for port in web_ports.tcp_ports(now) if port.name == page.port.name), None)
    if port is None and _has_lost_its_high_port(page.port, before, now):
        return loss(item, "gone", "is gone, since its port is closed", "lost", SILENT)
    # The look before may have asked each site on every port, also on those that do not serve it.
    was_guessed = bool(page.site) and before.schemes is None
    if port is not None and pages.scheme_of(port, now) and not was_guessed:
        return unknown(item, "can no longer be asked", WRONG)
    return None


def _has_lost_its_high_port(port: Item, before: Sample, now: Sample) -> bool:
    """Return whether a restarted service has closed a port that the profile leaves out, and drawn none in its place.

    Any other closed port is a finding of its own. One on loopback is mostly that of a helper, which comes and goes.
    """
    if int(port.name[4:]) not in web_ports.KERNEL_PORTS or not now.listeners:
        return False
    if port.on_loopback or _is_untouched(port.unit, before, now):
        return False
    service = now.served.find("service", port.unit)
    had = {other.name for other in web_ports.tcp_ports(before) if other.unit == port.unit}
    has = {other.name for other in web_ports.tcp_ports(now) if other.unit == port.unit}
    return service is not None and service.works and has <= had


def _is_untouched(name: str, before: Sample, now: Sample) -> bool:
    """Return whether a service has the same main process as before the patch."""
    old = before.find(name)
    unit = now.find(name)
    return old is not None and unit is not None and old.pid == unit.pid and before.boot == now.boot


def _may_be_relayed(page: pages.Page, state: str, before: Sample, now: Sample) -> bool:
    """Return whether the bad answer of a page may come from another machine."""
    is_gateways_error = state.startswith(("502", "504"))
    is_front = web_ports.program_of(page.port, before) in web_ports.FRONTS
    # Docker's proxy hides what runs in a container. With a new image, only a gateway's error points elsewhere.
    if _has_new_image(page.port.unit, before, now):
        return is_gateways_error
    if page.port.program in pages.PROXIES or page.port.unit.startswith(CONTAINER):
        return True
    if is_front:
        return before.has("web", "remote")
    # An application may be a gateway too; it is believed if it is the same process as before.
    is_untouched = _is_untouched(page.port.unit, before, now)
    return is_gateways_error and is_untouched and page.port.program not in web_ports.WEB_SERVERS


def _has_new_image(name: str, before: Sample, now: Sample) -> bool:
    old = before.containers.get(name)
    present = now.containers.get(name)
    return old is not None and present is not None and old.image_id != present.image_id


KIND = Kind(_observe, _weigh)
