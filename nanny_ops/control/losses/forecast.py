"""The losses of a request, found by reading alone, so that asking cannot perform the act."""

from collections.abc import Callable
from dataclasses import dataclass, replace

from nanny_ops.control.losses import copies
from nanny_ops.control.losses.describe import access, decisions, notifications, orders, schedules
from nanny_ops.control.losses.describe.context import Context, Found, command
from nanny_ops.control.losses.originals import Original
from nanny_ops.protocol.logic import losing_acts
from nanny_ops.protocol.logic.losing_acts import Act
from nanny_ops.protocol.loss import Loss

NEEDS_READ = "The details need a token with the scope read."
#: Each function gets the context, and the variable parts of the act's path.
DESCRIPTIONS: dict[Act, Callable[..., Found]] = {
    Act.REMOVE_SCHEDULE: schedules.remove,
    Act.CHANGE_SCHEDULE: schedules.change,
    Act.REMOVE_WINDOW: schedules.remove_window,
    Act.CHANGE_WINDOW: schedules.change_window,
    Act.REMOVE_NOTIFICATION: notifications.remove,
    Act.CHANGE_NOTIFICATION: notifications.change,
    Act.RELEASE_HOLD: decisions.release_hold,
    Act.END_EXCLUSION: decisions.end_exclusion,
    Act.REOPEN_CVE: decisions.end_acceptance,
    Act.ACCEPT_CVE: decisions.end_acceptance,
    Act.REMOVE_SUPPLY: decisions.remove_supply,
    Act.CHANGE_SETTINGS: decisions.change_settings,
    Act.UNDO: decisions.undo,
    Act.PRUNE: orders.remove_snapshots,
    Act.PLACE_ORDER: orders.place,
    Act.START_ROLLOUT: orders.start_rollout,
    Act.START_MAINTENANCE: orders.start_maintenance,
    Act.ROLL_BACK_UPGRADE: orders.roll_back_upgrade,
    Act.RELEASE_TARGET: orders.release_target,
    Act.CANCEL_ORDER: orders.cancel,
    Act.CUT_ROLLOUT: orders.cut_rollout,
    Act.ABORT_MAINTENANCE: orders.abort_maintenance,
    Act.REVOKE_AGENT: access.revoke_agent,
    Act.MOVE_AGENT: access.move_agent,
    Act.REVOKE_TOKEN: access.revoke_token,
    Act.RETIRE_KEY: access.retire_key,
    Act.RENEW_TEAM_KEY: access.renew_team_key,
    Act.REMOVE_TEAM: access.remove_team,
    Act.END_ROLE: access.end_role,
    Act.REMOVE_USER: access.remove_user,
    Act.CHANGE_USER: access.change_user,
    Act.SET_PASSWORD: access.set_password,
    Act.END_LEFT_BEHIND: access.end_left_behind,
    Act.END_SECOND_FACTOR: access.end_second_factor,
}


@dataclass(frozen=True)
class Forecast:
    """Losses, and the object whose copy undoes them."""

    losses: list[Loss]
    original: Original | None = None


def of(context: Context) -> Forecast:
    """Describe a request. Raises what its route would for a missing object or role."""
    if (match := losing_acts.find(context.request)) is None:
        return Forecast([])
    act, keys = match
    found = list(DESCRIPTIONS[act](context, *keys))
    losses = [item for item in found if isinstance(item, Loss)]
    original = next((item for item in found if isinstance(item, Original)), None)
    if not context.person.has_scope("read"):
        losses = [_without_names(loss) for loss in losses]
    if original is None or not losses:
        return Forecast(losses)
    # A preview keeps no copy, and so names the command that lists the copies.
    undo = command("undo", copies.id_of(context.tx, original)) if context.request.keep else command("undo")
    return Forecast([loss if loss.final or loss.undo else replace(loss, undo=undo) for loss in losses], original)


def _without_names(loss: Loss) -> Loss:
    """Keep only the kind of a loss: its text, its names and its command all quote stored data."""
    text = f"Something will be deleted or interrupted ({loss.code}). {NEEDS_READ}"
    return Loss(code=loss.code, text=text, final=loss.final, asks=loss.asks)
