"""A later check decides the result of a downgrade only if it has seen that downgrade in effect."""

from datetime import timedelta
from typing import Any

import msgspec
import pytest

from nanny_ops.control.downgrades import late_result, symptoms
from nanny_ops.control.downgrades.progress import Progress
from nanny_ops.control.failures import failure_history, recent_updates
from nanny_ops.control.orders import lifecycle
from nanny_ops.protocol.text.clock import stamp
from tests.unit.control.downgrades.stored_guest import APP, TLS, Guest
from tests.unit.protocol.test_downgrade import NOW, update

pytestmark = pytest.mark.safeguard
SECOND = timedelta(seconds=1)
#: The node reports whole seconds.
CHANGED_AT = NOW + SECOND / 2
SINCE, BEFORE = stamp(NOW), stamp(NOW - SECOND)
ENDED, FAILS, OTHER = {"state": "ended", "worked_at": SINCE}, {"last_at": SINCE}, update("vim=1=2")
BOTH = [{"update": APP, "at": NOW - 9 * SECOND}, {"update": TLS, "at": CHANGED_AT}]


class Downgrade(Guest):
    """A guest whose downgrade of both updates has ended without a result."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch) -> None:
        super().__init__(monkeypatch)
        self._stored: dict[str, Any] = {}
        self.status.body["services"] = ["nginx"]
        monkeypatch.setattr(lifecycle, "change", lambda _tx, _order, result, **_: self._stored.update(result))

    def see(self, *, confirmed: bool = False, done: list[Any] = BOTH, **by_key: dict[str, str]) -> None:
        usual = {"found_at": NOW, "last_seen_at": NOW, "confirmed": [{"name": "app", "version": "2"}] * confirmed}
        known = [
            usual | {"symptom": {"key": key, "signal": "job", "subject": key} | own} for key, own in by_key.items()
        ]
        history = self.status.body.setdefault(failure_history.FAILURE_HISTORY_KEY, {})
        history["regressions"] = msgspec.to_builtins(known)
        self.status.body[recent_updates.KEY] = msgspec.to_builtins({"downgraded": done})

    def revised(self, *, search: bool = False, **fields: Any) -> Progress | None:
        """Return the progress that is stored anew; None if it stays as it was."""
        usual = {"symptoms": ["cart"], "on_trial": [APP, TLS], "changed_at": CHANGED_AT}
        late_result.revise(self.run(Progress(**usual | fields), search=search))
        return msgspec.convert(self._stored, Progress) if self._stored else None


@pytest.fixture
def downgrade(monkeypatch: pytest.MonkeyPatch) -> Downgrade:
    return Downgrade(monkeypatch)


@pytest.mark.parametrize(
    ("symptom", "confirmed", "state"),
    [
        (FAILS, False, "stays"),
        ({"last_at": BEFORE, "worked_at": SINCE}, True, None),
        (ENDED, False, "ended"),
        (ENDED | {"worked_at": BEFORE}, False, None),
        ({"state": "ended"}, False, None),
        ({"state": "ended"}, True, "ended"),
        ({"state": "ended", "signal": "unit"}, False, "ended"),
        (ENDED | {"signal": "process"}, True, None),
        (ENDED | {"signal": "error_line"}, True, None),
    ],
)
def test_only_a_failure_or_a_success_since_the_last_downgrade_decides(
    downgrade: Downgrade, symptom: dict[str, str], confirmed: bool, state: str | None
) -> None:
    downgrade.see(confirmed=confirmed, other=FAILS, cart=symptom)
    found = downgrade.revised()
    assert (found and found.symptom) == state


@pytest.mark.parametrize(
    ("seen", "result"),
    [
        ({"cart": ENDED, "login": ENDED}, ("ended", [], [APP, TLS], [])),
        ({"cart": ENDED, "login": FAILS}, ("stays", ["login"], [], [APP, TLS])),
        ({"login": FAILS}, ("stays", ["login"], [], [APP, TLS])),
        ({"cart": ENDED}, None),
    ],
)
def test_the_updates_are_guilty_only_if_all_failures_have_ended(
    downgrade: Downgrade, seen: dict[str, Any], result: tuple[Any, ...] | None
) -> None:
    downgrade.see(**seen)
    found = downgrade.revised(symptoms=["cart", "login"])
    assert (found and (found.symptom, found.symptoms, found.guilty, found.on_trial)) == result


@pytest.mark.parametrize(
    ("done", "is_revised"),
    [
        pytest.param([], False, id="both are installed again"),
        pytest.param([BOTH[0], {"update": OTHER, "at": NOW}], False, id="the second is installed again"),
        pytest.param([*BOTH, {"update": OTHER, "at": CHANGED_AT}], True, id="another at the same time"),
        pytest.param([*BOTH, {"update": OTHER, "at": NOW + SECOND}], False, id="another has followed"),
        pytest.param([BOTH[0], BOTH[1] | {"waits_for": [{"name": "nginx"}]}], False, id="a restart is missing"),
        pytest.param([BOTH[0], BOTH[1] | {"waits_for": [{"name": "cron"}]}], True, id="the restart is done"),
        pytest.param([*BOTH, {"update": OTHER, "at": NOW, "waits_for": [{"name": "nginx"}]}], True, id="another waits"),
    ],
)
def test_a_check_says_nothing_unless_the_whole_downgrade_is_in_effect_and_is_the_last(
    downgrade: Downgrade, done: list[Any], is_revised: bool
) -> None:
    downgrade.see(done=done, cart=ENDED)
    assert (downgrade.revised() is not None) is is_revised


@pytest.mark.parametrize(
    "fields", [{"search": True}, {"symptom": "stays"}, {"symptoms": []}, {"on_trial": []}, {"orders": ["p0", "p1"]}]
)
def test_a_search_a_known_result_and_destroyed_data_are_never_revised(
    downgrade: Downgrade, fields: dict[str, Any]
) -> None:
    downgrade.orders.add("p1", {"data_check": {"destroyed_files": ["/var/db"]}})
    downgrade.see(cart=ENDED)
    assert downgrade.revised(**fields) is None


def test_the_result_stays_if_the_agent_has_left_the_team(downgrade: Downgrade) -> None:
    downgrade.see(cart=ENDED)
    downgrade.agent = None
    assert downgrade.revised() is None


@pytest.mark.parametrize("is_damaged", [True, False])
def test_the_damage_of_a_patch_has_ended_only_when_it_needs_no_further_check(
    downgrade: Downgrade, is_damaged: bool
) -> None:
    if is_damaged:
        downgrade.damage()
    downgrade.see()
    found = downgrade.revised(symptoms=[symptoms.DAMAGE], not_restarted=["nginx", "cron"], waits_for=["nginx"])
    result = found and (found.symptom, found.not_restarted, found.waits_for)
    assert result == (None if is_damaged else ("ended", ["cron"], []))
