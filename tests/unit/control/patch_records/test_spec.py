"""Rows of earlier releases lack keys, and are still shown and sent."""

from typing import Any

import msgspec
import pytest

from nanny_ops.control.orders import order_kind
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records import options
from nanny_ops.control.patch_records.spec import ALWAYS_STORED, PatchSpec
from nanny_ops.protocol.application import ImagePlan
from nanny_ops.protocol.patch_order import Hold, PatchOptions
from nanny_ops.protocol.text.clock import EPOCH

OLDEST = {
    "patch": {"mode": "apply", "timeout_seconds": 60},
    "reboot": {"reason": "", "timeout_seconds": 60},
    "prune": {"snapshots": [{"name": "nanny_1", "operation_id": "patch-1"}], "timeout_seconds": 60},
    "investigation": {"issue": "It is slow.", "priority": "low"},
}


def stored(kind: str, request: dict[str, Any], result: dict[str, Any] | None = None) -> StoredOrder:
    return StoredOrder(
        "o-1", "t", "a", kind, "completed", "lxc:100", request, "u", EPOCH, EPOCH, EPOCH, vmid=100, result=result
    )


@pytest.mark.parametrize("result", [None, {}, {"of_a_later_release": 1}])
@pytest.mark.parametrize("kind", OLDEST)
def test_an_order_with_only_the_oldest_keys_is_shown_and_sent(kind: str, result: dict[str, Any] | None) -> None:
    order = stored(kind, OLDEST[kind], result)
    assert order_kind.find(kind).to_response(order).id == "o-1"
    assert order_kind.record_of(order)["timeout_seconds"] > 0
    assert order_kind.to_order(order).spec == OLDEST[kind]


def test_options_that_were_not_stored_are_sent_with_their_defaults() -> None:
    sent = order_kind.record_of(stored("patch", OLDEST["patch"]))
    assert sent.items() >= msgspec.to_builtins(PatchOptions()).items()


def test_a_patch_without_a_mode_is_never_sent() -> None:
    with pytest.raises(msgspec.ValidationError, match="mode"):
        order_kind.record_of(stored("patch", {"timeout_seconds": 60}))


def test_a_spec_is_stored_without_its_defaults_and_read_back_the_same() -> None:
    assert set(options.spec_to_stored(PatchSpec(mode="apply"))) == set(ALWAYS_STORED)
    spec = PatchSpec(mode="apply", autoremove=True, holds=[Hold(name="a", reason="r")], images=ImagePlan())
    request = options.spec_to_stored(spec)
    assert set(request) - set(ALWAYS_STORED) == {"autoremove", "holds", "images"}
    assert request["images"] == {}
    assert stored("patch", request).request_as(PatchSpec) == spec
