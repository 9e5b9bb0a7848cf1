"""``nanny-ops guest exclude|include``: leave guests alone, and have them patched again."""

from collections.abc import Sequence
from dataclasses import asdict
from datetime import timedelta
from typing import Annotated

import typer

from nanny_ops.cli.operator.support.credential import connect
from nanny_ops.cli.operator.support.duration import duration
from nanny_ops.cli.operator.support.name_lookup import ALL, GUEST_NAMES, pick
from nanny_ops.cli.operator.support.repetition import split_values
from nanny_ops.cli.terminal.table import AsJson, print_lines, show
from nanny_ops.client import Client
from nanny_ops.errors import Conflict, SettingsError
from nanny_ops.protocol.exclusion import GuestExclusion
from nanny_ops.protocol.text.clock import now, stamp

Guests = Annotated[list[str], typer.Argument(metavar="GUEST", help="Names or numbers of guests.")]


def exclude(
    names: Guests,
    reason: Annotated[str, typer.Option(help="Reason, shown with the guest.")] = "",
    until: Annotated[
        str, typer.Option("--until", metavar="DATE", help="End date, such as 2027-01-07 (00:00 UTC).")
    ] = "",
    lifetime: Annotated[int, duration("How long; 0 for no end.", "--for", plain="d", high=100 * 366 * 86_400)] = 0,
    as_json: AsJson = False,
) -> None:
    """Exclude guests from patching.

    Schedules and rollouts skip an excluded guest, even if they have already started.
    The tag no-patch in Proxmox VE has the same effect.
    """
    if lifetime and until:
        raise SettingsError("Give one of --until and --for.")
    end = stamp(now() + timedelta(seconds=lifetime)) if lifetime else until
    with connect() as client:
        changed = [client.exclude_guest(key, reason, end) for key in _ids(client, names)]
    _show(changed, as_json=as_json)
    if not as_json:
        numbers = " ".join(str(guest.vmid) for guest in changed)
        print_lines(
            [f"No schedule or fleet-wide patch installs updates there. To undo: nanny-ops guest include {numbers}"]
        )


def include(names: Guests, as_json: AsJson = False) -> None:
    """Let schedules patch excluded guests again."""
    with connect() as client:
        changed = [client.include_guest(key) for key in _ids(client, names)]
    _show(changed, as_json=as_json)
    for guest in changed:
        if guest.exclusion is not None:
            raise Conflict(f"{guest.name} still gets no updates. {guest.exclusion.how_to_end(guest.vmid)}")


def _ids(client: Client, names: Sequence[str]) -> list[str]:
    """Find all guests before one is changed. Raises NotFound, Conflict."""
    known = client.inventory("guests", ALL)
    return list(dict.fromkeys(pick(known, name, GUEST_NAMES, "guest")["id"] for name in split_values(names) or names))


def _show(changed: Sequence[GuestExclusion], *, as_json: bool) -> None:
    from nanny_ops.protocol.logic import exclusion_words  # it loads the records of patches too

    if as_json:
        show([asdict(guest) for guest in changed], {}, as_json=True)
    else:
        print_lines(line for guest in changed for line in exclusion_words.describe(guest))
