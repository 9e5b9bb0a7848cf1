"""Selections, policies and windows in words."""

from datetime import datetime

import pytest

from nanny_ops.control.console import terms
from nanny_ops.protocol.logic import schedule_words
from nanny_ops.protocol.patch import PatchTerms
from nanny_ops.protocol.rollout import RolloutTerms
from nanny_ops.protocol.selection import Select
from nanny_ops.protocol.window import WindowRequest


@pytest.mark.parametrize(
    ("select", "noun", "text"),
    [
        (Select(), "guest", "All guests"),
        (Select(agents=["pve1"]), "host", "Hosts of agent pve1"),
        (Select(kinds=["host", "qemu"]), "target", "All hosts and virtual machines"),
        (Select(kinds=["lxc"], tags=["a", "b"], nodes=["pve1"]), "guest", "Containers with tag a or b on node pve1"),
        (Select(vmids=[1], ranges=["5-9"], updates="any"), "guest", "Guests with VMID 1 or 5-9 with updates"),
    ],
)
def test_selection_is_described_in_words(select: Select, noun: str, text: str) -> None:
    assert (terms.noun(select), terms.selection(select)) == (noun, text)


def test_no_field_of_a_selection_is_left_out() -> None:
    for name in vars(Select()):
        unwanted = Select(**{name: {"kinds": ["lxc"], "updates": "any"}.get(name, ["x"])})
        assert schedule_words.exclusions(unwanted, {}), name


def test_a_policy_keeps_the_options_that_have_no_words() -> None:
    policy = PatchTerms(mode="apply", protect="require-snapshot", snapshot_keep=2, exclude=["nginx"])
    request = RolloutTerms(policy=policy, wait_seconds=60, versions="tested", if_gone="halt")
    assert terms.summary(request) == "Install updates, no reboot, snapshot required"
    shown = {
        "Packages left out": "nginx",
        "Snapshots kept": "at most 2",
        "Wait": "1 min",
        "If a tested version is unavailable": "halt",
    }
    assert shown.items() <= terms.settings(request).items()


def test_window_is_described_in_words(now: datetime) -> None:
    window = WindowRequest(name="w", cron="0 2 * * *", duration_seconds=5400)
    assert terms.window(window, now) == "Every day at 02:00 (UTC), for 1 h 30 min"


def test_the_orders_of_a_target_have_labels() -> None:
    labels = [terms.step_label(step) for step in ("first_patch", "try12_probe", "failed_check")]
    assert labels == ["Attempt 1: patch", "Attempt 12: health check", "Failed check"]
