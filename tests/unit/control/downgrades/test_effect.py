"""A downgrade whose service still runs the newer version clears no update, and says how to go on."""

import re
from dataclasses import dataclass
from datetime import timedelta

import pytest

from nanny_ops.control.console import buttons
from nanny_ops.control.failures import downgrade_effect
from nanny_ops.protocol.patch_report import StaleService
from nanny_ops.protocol.text.clock import stamp
from tests.unit.control.downgrades.site import Node, Record
from tests.unit.control.downgrades.test_advance import messages

RESTART = "'nanny-ops task run restart --guest web1 --set unit=docker.service --watch'"


@dataclass
class Sparing(Node):
    """One service keeps the newer nginx after its downgrade, until a test restarts it."""

    spared: str = "docker.service"
    #: The time of the last failure, if no client has come since.
    failed_at: str = ""
    last_failure: str = ""

    @property
    def _fails(self) -> bool:
        return super()._fails or (self.guilty == "nginx" and bool(self.spared))

    def result(self, record: Record) -> Record:
        found = super().result(record)
        names = [self.spared] if self.spared and self.has["nginx"] == 1 else []
        stale = [{"name": name, "packages": ["nginx"], "why": "protected"} for name in names]
        found["report"] |= {"stale": stale, "services": names, "reboot_required": False}
        for symptom in found["report"].get("regression_check", {}).get("regressions", []):
            if symptom["state"] == "fails":
                self.last_failure = symptom["last_at"]
            symptom["last_at"] = self.last_failure
        if self.failed_at:
            (symptom,) = found["report"]["regression_check"]["regressions"]
            symptom |= {"state": "fails", "last_at": self.failed_at}
            symptom["suspects"][0]["is_cleared"] = True
        return found

    def restart(self) -> None:
        self.spared = ""
        self.now += timedelta(minutes=1)


@pytest.fixture
def sparing(node: Node, monkeypatch: pytest.MonkeyPatch) -> Sparing:
    made = Sparing(node.http, node.now)
    monkeypatch.setitem(vars(node.http.app.state.control), "clock", lambda: made.now)
    return made


def test_result_mail_and_story_name_the_service_and_its_restart(sparing: Sparing) -> None:
    sparing.monday("nginx")
    run = sparing.downgrade("nginx")
    assert (run["outcome"], run["symptom"]) == ("partial", "unknown")
    assert "docker.service still runs the newer version" in run["reason"]
    assert f"run {RESTART}; the restart may stop all containers" in run["reason"]
    assert messages(sparing, "downgrade.ended")[0].title == "web1: nginx downgraded; not yet in effect"
    sparing.check()
    story = sparing.story()
    assert story.summary == "The downgrade of nginx is not yet in effect: docker.service still runs the newer version."
    assert story.next_step.startswith(f"Run {RESTART}")
    assert "Cause: nginx 2" in story.cause
    assert all(text in sparing.http.get("/api/overview").text for text in ("is not yet in effect", RESTART))
    assert len(messages(sparing, "regression.found")) == 1
    assert sparing.downgrade("nginx")["symptom"] == "unknown"
    sparing.restart()
    sparing.check()
    assert sparing.story().summary == "A downgrade fixed the failure."


def test_a_search_does_not_clear_an_update_whose_newer_version_kept_running(sparing: Sparing) -> None:
    sparing.monday("nginx")
    run = sparing.downgrade(search=True)
    assert (run["outcome"], sorted(run["cleared"]), sparing.has["nginx"]) == ("unknown", ["acl", "openssl"], 2)
    assert "could not test nginx" in run["reason"]
    assert "docker.service kept running the newer version" in run["reason"]
    assert "'nanny-ops patch downgrade web1 nginx'" in run["reason"]


def test_a_service_that_is_not_restarted_does_not_hinder_the_search_for_another_update(sparing: Sparing) -> None:
    sparing.monday("openssl")
    assert sparing.downgrade(search=True)["faulty"] == ["openssl"]


def test_failures_before_the_restart_say_nothing_about_the_downgrade(sparing: Sparing) -> None:
    sparing.signal = "request"
    sparing.monday("nginx")
    sparing.downgrade("nginx")
    sparing.failed_at = stamp(sparing.now)
    sparing.restart()
    sparing.check()
    assert "Cause: nginx 2" in sparing.story().cause
    assert sparing.story().next_step == (
        "Repeat the failed request or job once, and then run 'nanny-ops patch web1 --dry-run'."
    )


def test_the_base_system_is_named_but_not_waited_for(sparing: Sparing) -> None:
    sparing.spared = "dbus.service"
    sparing.monday("openssl")
    run = sparing.downgrade("nginx")
    assert run["symptom"] == "stays"
    assert "dbus.service still runs the newer version until a restart" in run["reason"]
    assert "'nanny-ops reboot web1'" in run["reason"]


@pytest.mark.parametrize("name", ["lxcfs.service", "dbus.service", "dockerd", "a' 'nanny-ops reboot 1.service"])
def test_a_service_that_no_order_can_restart_gets_a_reboot(name: str) -> None:
    step = downgrade_effect.restart_step([StaleService(name=name, why="protected")], "lxc:100", "100")
    assert str(step) == "run 'nanny-ops reboot 100'; the guest is down during the reboot"


def test_a_downgrade_that_has_not_helped_offers_its_security_fix(node: Node) -> None:
    node.monday("nginx")
    run = node.downgrade("openssl")
    for text in (run["reason"], " ".join(messages(node, "downgrade.ended")[0].lines), node.story().next_step):
        assert re.search("security update (of )?openssl", text)
        assert "--include-held libssl3,openssl" in text


@pytest.mark.parametrize(("why", "label"), [("named", "Downgrade…"), ("unit", "Search for the cause…")])
def test_the_downgrade_and_the_search_have_different_buttons(node: Node, why: str, label: str) -> None:
    node.why = why
    node.monday("nginx")
    assert buttons.of(node.story().as_record().advice()[0].actions[0]).label == label


@pytest.mark.parametrize(("state", "outcome"), [("unused", "ok"), ("fails", "partial")])
def test_a_service_that_is_only_older_than_the_downgrade_counts_after_a_further_failure(
    node: Node, monkeypatch: pytest.MonkeyPatch, state: str, outcome: str
) -> None:
    node.signal = "request"
    node.monday("nginx")
    plain_result = node.result

    def result(record: Record) -> Record:
        found = plain_result(record)
        for symptom in (found["report"].get("regression_check") or {}).get("regressions", ()):
            symptom["state"] = state
            symptom["suspects"][0]["still_runs"] = True
        return found

    monkeypatch.setattr(node, "result", result)
    assert node.downgrade("nginx")["outcome"] == outcome
