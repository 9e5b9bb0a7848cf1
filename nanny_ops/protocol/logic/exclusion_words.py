"""What a change of a guest's exclusion has done, in plain words."""

from nanny_ops.protocol.exclusion import GuestExclusion
from nanny_ops.protocol.logic import plan_words
from nanny_ops.protocol.text.plural import noun_for


def describe(guest: GuestExclusion) -> list[str]:
    """Return sentences on whether a guest is patched from now on."""
    name = f"{guest.name} ({guest.vmid})"
    if guest.exclusion is None and not guest.schedules:
        return [f"{name} is not excluded, but no schedule selects it for patching."]
    if guest.exclusion is None:
        return [
            f"{name} is patched by the {noun_for(len(guest.schedules), 'schedule')} {plan_words.join(guest.schedules)}."
        ]
    lines = [f"{name} {guest.exclusion.describe()}."]
    if guest.running:
        lines.append("A patch of the guest has already started, and is not interrupted.")
    return [*lines, guest.pins] if guest.pins else lines
