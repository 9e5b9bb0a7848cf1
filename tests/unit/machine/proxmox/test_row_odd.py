"""Whatever type a field of Proxmox VE's answers has, only what it belongs to is unknown, and the report is taken."""

import json
from collections.abc import Callable, Iterator
from concurrent.futures import Executor, Future
from typing import Any

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st
from pydantic import TypeAdapter

from nanny_ops.machine.proxmox import transport
from nanny_ops.machine.proxmox.reader import Reader
from nanny_ops.protocol.pve.inventory import InventoryReport
from tests.fakes.proxmox import Recorded, order

TAKEN = TypeAdapter(InventoryReport)
ODD: Any = st.recursive(
    st.none() | st.booleans() | st.integers(-(2**70), 2**70) | st.floats() | st.text(max_size=6) | st.just("9" * 5000),
    lambda inner: st.lists(inner, max_size=2) | st.dictionaries(st.text(max_size=3), inner, max_size=2),
    max_leaves=4,
)
#: A value of each kind that ``ODD`` has, and on each side of the limits of numbers.
EACH_KIND: list[Any] = [
    None, True, False, 0, -1, 7, 2**63 - 1, 2**70, 0.5, 1e308, float("inf"), float("nan"),
    "", "7", "x/\0\u00b2", "9" * 5000, [], [None, ["x"]], {}, {"": {"a": 1}},
]  # fmt: skip
FIELDS = sorted({name for row in Recorded().answers["cluster/resources"] for name in row if row.get("vmid")})
PLAIN = Reader(Recorded(), now=lambda: 1_795_295_700.0).read(order()).values
READ = sorted(path for path, answer in Recorded().answers.items() if not isinstance(answer, Exception))


class Inline(Executor):
    """Runs calls at once: for recorded answers, starting threads is half the cost of a reading."""

    def submit(self, call: Callable[[], Any]) -> Future[Any]:
        future = Future[Any]()
        try:
            future.set_result(call())
        except Exception as error:  # noqa: BLE001  as a thread of the pool does
            future.set_exception(error)
        return future


@pytest.fixture(scope="module", autouse=True)
def _without_threads() -> Iterator[None]:
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(transport, "ThreadPoolExecutor", lambda *_: Inline())
        yield


def reading(api: Recorded) -> dict[str, Any]:
    """Return what is told, after seeing that the control plane would take it."""
    values = Reader(api, now=lambda: 1_795_295_700.0).read(order()).values
    TAKEN.validate_json(json.dumps({"at": "now", **values}))
    return values


@pytest.mark.parametrize("field", FIELDS)
def test_an_odd_field_of_one_guest_leaves_the_others_as_they_are(field: str) -> None:
    for value in EACH_KIND:
        check_the_others(field, value)


@settings(max_examples=50, suppress_health_check=[HealthCheck.too_slow])
@given(field=st.sampled_from(FIELDS), value=ODD)
def test_any_value_leaves_the_others_as_they_are(field: str, value: Any) -> None:
    check_the_others(field, value)


def check_the_others(field: str, value: Any) -> None:
    api = Recorded()
    next(row for row in api.answers["cluster/resources"] if row.get("vmid") == 106)[field] = value
    told = reading(api)
    for part in ("lxc", "qemu", "usage"):
        others = [one for one in PLAIN[part] if one["vmid"] != 106]
        assert [one for one in told[part] if one in others] == others, value


@pytest.mark.parametrize(
    ("field", "value", "memory"),
    [("maxmem", "536870912", 512), ("maxmem", {"max": 1}, None), ("name", ["x"], 512), ("cpu", -1, 512)],
)
def test_guest_with_a_malformed_field_is_reported_partially_and_flagged(field: str, value: Any, memory: int) -> None:
    api = Recorded()
    row = next(row for row in api.answers["cluster/resources"] if row.get("vmid") == 106)
    row |= {"maxmem": 512 << 20, field: value}
    api.answers["nodes/pve1/lxc/106/config?current=1"].pop("memory")
    told = reading(api)
    assert next(one for one in told["lxc"] if one["vmid"] == 106)["memory_mb"] == memory
    marks = [one for one in told["facts"] if one["section"] == "guest.config" and one["object"] == "lxc/106"]
    understood = field == "maxmem" and memory is not None
    assert [(one["state"], f"Unknown of it: {field}." in one["reason"]) for one in marks] == (
        [] if understood else [("failed", True)]
    )


@pytest.mark.parametrize("row", [{"type": "lxc", "vmid": "?", "node": "pve1"}, {"id": "qemu/7"}, "lxc/7", {}])
def test_a_guest_that_cannot_be_placed_makes_the_list_of_guests_unknown(row: Any) -> None:
    api = Recorded()
    api.answers["cluster/resources"].append(row)
    told = reading(api)
    assert "guests" not in told
    assert "guests" not in told["cluster"]
    assert next(one for one in told["facts"] if one["section"] == "guests")["state"] == "failed"
    assert told["lxc"] == PLAIN["lxc"]


@pytest.mark.parametrize("path", READ)
@settings(max_examples=5, derandomize=True, suppress_health_check=[HealthCheck.too_slow])
@given(value=ODD, inside=st.booleans())
def test_malformed_api_response_does_not_abort_the_report(path: str, value: Any, inside: bool) -> None:
    api = Recorded()
    old = api.answers[path]
    api.answers[path] = [*old, value] if inside and isinstance(old, list) else value
    assert "facts" in reading(api)


def test_an_invalid_field_stays_marked_while_its_guest_is_unchanged() -> None:
    api = Recorded()
    api.answers["nodes/pve1/lxc/106/config?current=1"]["ostype"] = "x" * 5000
    reader = Reader(api, now=lambda: 1_795_295_700.0)
    first = reader.read(order())
    second = reader.read(order(acknowledged=first.serial))
    assert 106 in [one["vmid"] for one in first.values["lxc"]]
    assert second.values["lxc"] == []
    for values in (first.values, second.values):
        (mark,) = [one for one in values["facts"] if one["section"] == "guest.config" and one["object"] == "lxc/106"]
        assert "Unknown of it: ostype." in mark["reason"]
