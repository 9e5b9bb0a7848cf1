"""A rollout on real containers, whose control plane and agents get SIGKILL after every transition."""

from typing import Any

import pytest

from tests.e2e.site import Site
from tests.support.bare import bare
from tests.support.waiting import until

pytestmark = pytest.mark.lxc
SCRIPT = """#!/bin/sh
[ "$1" = --dry-run ] || echo patched >>/root/rollout-runs
[ ! -e /root/rollout-fails ] && echo '[]'
"""


def position(site: Site, key: str) -> tuple[str, list[tuple[str, str]]]:
    """Return the state of a rollout and of its orders, the newest first."""
    orders = [
        (order["kind"], order["status"].replace("delivered", "pending"))
        for order in site.rows("/api/orders", parent_id=key)
    ]
    return site.operator.get(f"/api/rollouts/{key}").json()["state"], orders


def moved_on(site: Site, key: str, seen: list[Any]) -> Any:
    """Wait for a position other than the last one seen, and return it."""

    def other() -> list[Any]:
        found = [position(site, key)]
        return [] if found == seen[-1:] else found

    return until(other, log=lambda: f"{seen}\n{site.logs()}")[0]


def start(site: Site) -> dict[str, Any]:
    vmids = [post.vmid for post in site.posts]
    request = {
        "policy": {"mode": "apply", "script_id": site.upload(SCRIPT), "probes": [{"kind": "load", "most": 1000}]},
        "select": {"vmids": vmids},
        "rings": [{"names": [site.lab.cluster.guests[vmids[0]].name], "bake_seconds": 3600}],
        "reboot": "always",
        "approvers": 1,
    }
    until(
        lambda: len(site.operator.post("/api/rollouts/plan", json=request).json().get("rings", ())) == 2,
        "the inventory",
    )
    return site.operator.post("/api/rollouts", json=bare(request)).raise_for_status().json()


def test_rollout_runs_each_step_once_despite_kills_at_every_transition(site: Site) -> None:
    site.inside(site.posts[1].vmid, "touch", "/root/rollout-fails")
    rollout = start(site)
    key, seen = rollout["id"], []
    actions = {
        "awaiting_approval": ["approve"],
        "baking": ["pause"],
        "paused": ["skip-ring", "resume"],
        "halted": ["resume"],
    }
    while not seen or seen[-1][0] != "completed":
        found = moved_on(site, key, seen)
        seen.append(found)
        site.server.kill()
        for post in site.posts:
            post.agent.kill()
        site.start_plane()
        for action in actions.pop(found[0], ()):
            site.operator.post(
                f"/api/rollouts/{key}/{action}", json={"plan_hash": rollout["plan_hash"]}
            ).raise_for_status()
        if found[0] == "running" and position(site, key) == found:
            site.posts["paused" not in actions].agent.start(linked=False)

    assert not actions, seen
    assert seen[-1][1] == [("patch", "failed"), ("patch", "completed"), ("reboot", "completed"), ("patch", "completed")]
    assert [site.inside(post.vmid, "cat", "/root/rollout-runs").stdout.split() for post in site.posts] == [
        [b"patched"]
    ] * 2
    canary, other = site.rows(f"/api/rollouts/{key}/targets")
    assert (canary["state"], other["outcome"]) == ("succeeded", "script_failed")
    assert [probe["healthy"] for probe in site.look(canary["orders"]["probe"])["report"]["probes"]] == [True]
