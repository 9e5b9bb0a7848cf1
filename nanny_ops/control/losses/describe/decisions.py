"""What is lost when a hold, an exclusion, an accepted risk or a setting ends; mostly one command makes it again."""

from nanny_ops.control.admin import runtime_setting
from nanny_ops.control.advisories.store import acceptance_store
from nanny_ops.control.assistant import supply
from nanny_ops.control.fleet import left_alone
from nanny_ops.control.fleet.store import proxmox_store
from nanny_ops.control.losses import copies, originals
from nanny_ops.control.losses.describe.context import Context, Found, command
from nanny_ops.control.schedules import hold_list
from nanny_ops.errors import NotFound
from nanny_ops.protocol.cve import CveAcceptanceRequest
from nanny_ops.protocol.exclusion import ExclusionRequest
from nanny_ops.protocol.logic import schedule_words
from nanny_ops.protocol.loss import Loss
from nanny_ops.protocol.text.clock import stamp
from nanny_ops.protocol.text.plural import counted

#: Digits of a number that the database can take.
MAX_DIGITS = 9
#: The option of ``supply add`` for each stored value.
SUPPLY_OPTIONS = {
    **{name: name for name in ("currency", "hourly_rate", "monthly_rate", "per_gb_month")},
    "cpu_cores": "cores",
    "memory": "memory_gib",
}


def release_hold(context: Context, key: str, target_id: str = "") -> Found:
    """Describe the end of a hold, for all its targets or for one."""
    hold = hold_list.get(context.tx, context.person, key, context.now, target_id)
    context.person.require(hold.team_id, "operator", "patch")
    if hold.version:
        siblings = hold.with_siblings if context.is_form else ""
        text = f"The next patch of {hold.applies_to} may install {hold.label}{siblings}. {hold.reason}"
        changes = hold_list.plan_release(context.tx, context.person, key, target_id, with_siblings=context.is_form)
        yield originals.Suspect(hold.id, hold.team_id, hold.label, changes)
        yield Loss(code="suspect", text=text, names=[hold.label])
    elif hold.active:
        place = {"guest": hold.guest_id, "host": hold.agent_id, "tag": hold.tag}
        team = context.in_team(hold.team_id)
        undo = command(*team, "hold", "add", hold.package, reason=hold.reason, expires_at=hold.expires_at, **place)
        text = f"The hold of {hold.label} for {hold.applies_to} is removed ({hold.reason})."
        yield Loss(code="hold", text=text, names=[hold.label], asks=False, undo=undo)


def end_exclusion(context: Context, key: str) -> Found:
    """Describe the end or the replacement of a guest's exclusion."""
    guest = proxmox_store.guest(context.tx, key, context.person.teams)
    old = left_alone.exclusion_of(guest, context.now)
    if guest is None or old is None or not old.created_at:
        return
    context.person.require(guest.team_id, "operator", "patch")
    new = context.body(ExclusionRequest) if context.request.method == "PUT" else None
    if new and (new.reason, new.expires_at or None) == (old.reason, old.expires_at):
        return
    text = f"The exclusion of {guest.name} ({old.reason or 'no reason'}) {'is replaced' if new else 'ends'}."
    undo = command("guest", "exclude", guest.id, reason=old.reason, until=old.expires_at)
    yield Loss(code="exclusion", text=text, names=[guest.name], asks=False, undo=undo)


def end_acceptance(context: Context, key: str = "") -> Found:
    """Describe the end of an accepted risk, or without ``key`` its replacement."""
    new = None if key else context.body(CveAcceptanceRequest)
    replaced = (new.cve.upper(), new.target_id) if new else None
    for row in acceptance_store.of_teams(context.tx, context.person.teams_as("operator"), context.now):
        if row.id == key or (row.cve.upper(), row.target_id) == replaced:
            is_guest = proxmox_store.guest(context.tx, row.target_id, [row.team_id]) is not None
            place = {"guest" if is_guest else "host": row.target_id}
            team = context.in_team(row.team_id)
            undo = command(*team, "cve", "accept", row.cve, reason=row.reason, until=stamp(row.until), **place)
            text = f"The earlier acceptance of {row.cve} for {row.target_name or 'all targets'} ends ({row.reason})."
            yield Loss(code="acceptance", text=text, names=[row.cve], asks=False, undo=undo)


def remove_supply(context: Context, key: str) -> Found:
    """Describe the removal of a supply option."""
    if not key.isdecimal() or len(key) > MAX_DIGITS:
        raise NotFound("The supply catalog has no option with this id.")
    option = supply.visible(context.tx, context.person, int(key))
    values = {**option.specifications, **option.pricing}
    options = {flag: str(values[name]) for name, flag in SUPPLY_OPTIONS.items() if values.get(name) is not None}
    text = f"The supply option {option.name} is deleted, with its prices."
    undo = command(*context.in_team(option.team_id), "supply", "add", option.name, type=option.type, **options)
    yield Loss(code="supply", text=text, names=[option.name], asks=False, undo=undo)


def change_settings(context: Context) -> Found:
    """Describe a shorter retention; 0 is no limit."""
    for setting in runtime_setting.describe(context.person, context.settings):
        if setting.group != "Retention" or setting.name not in context.request.body:
            continue
        given = context.request.body[setting.name]
        new, old = str(setting.default if given is None else given), int(setting.value)
        if new.isdecimal() and len(new) <= MAX_DIGITS and int(new) and (not old or int(new) < old):
            subject, _, unit = setting.name.split("_")
            noun = {"event": "events", "output": "outputs", "operation": "orders"}.get(subject, subject)
            text = f"In all teams, the {noun} that are older than {counted(int(new), unit[:-1])} are deleted."
            yield Loss(code="history", text=text, names=[setting.name], final=True)


def undo(context: Context, key: str) -> Found:
    """Describe the restore of a copy, which replaces the object as it is now."""
    _, saved = copies.read(context.tx, context.person, key, context.now)
    present = saved.read(context.tx, saved.id)
    if present is not None and present != saved:
        yield present
        before, after = (one.settings(context.tx, context.now) for one in (present, saved))
        changes = schedule_words.changed_settings(before, after)
        text = " ".join([f"The copy replaces the present {present.kind} {present.name}.", *changes])
        yield Loss(code="settings", text=text, names=[present.name], asks=False)
