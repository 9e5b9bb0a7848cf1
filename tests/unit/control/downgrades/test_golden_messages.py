"""The complete e-mails about one guest, from the results that its node reports. ``golden_message`` has the files."""

from dataclasses import asdict, dataclass, field
from datetime import timedelta
from typing import Any

import pytest

from nanny_ops.control.accounts.store.team_store import DEFAULT
from nanny_ops.control.downgrades.search import trials
from nanny_ops.control.events import fleet_events
from nanny_ops.control.events.store import event_store
from nanny_ops.control.notifications import message, short_report
from nanny_ops.protocol.text.clock import stamp
from tests.support import golden_message
from tests.unit.control.downgrades.site import Node, Record
from tests.unit.control.downgrades.test_search import answer, show, start

#: The versions 1 and 2 of ``Node``, as Debian writes them.
VERSIONS = {
    "acl": {"1": "2.3.1-3", "2": "2.3.1-3+deb12u1"},
    "nginx": {"1": "1.22.1-9", "2": "1.22.1-9+deb12u1"},
    **{name: {"1": "3.0.15-1~deb12u1", "2": "3.0.16-1~deb12u1"} for name in ("openssl", "libssl3")},
}
LOSS = {"kind": "service", "name": "nginx.service", "how": "failed", "lost": True, "text": "nginx.service failed"}
BROKEN = {
    "watch": {"result": "broken", "reason": "nginx.service failed.", "lost": [LOSS]},
    "probes": [{"name": "services", "healthy": False}],
    "service_changes": [LOSS],
    "evidence": [{"subject": "nginx.service", "line": 'unknown directive "http2_push" in /etc/nginx/nginx.conf:31'}],
    "suspects": [{"name": "nginx", "version": "2", "why": "unit"}],
}


@dataclass
class Debian(Node):
    """Reports real version numbers, the time of each snapshot, and the restart of nginx."""

    #: The outcome of the next patch, and the fields that replace those of its report.
    outcome: str = "ok"
    reported: Record = field(default_factory=dict)

    def result(self, record: Record) -> Record:
        found = super().result(record)
        report = found["report"]
        if record["mode"] == "apply":
            report["restarted"] = ["nginx.service"]
            if "protection" in report:
                made_at = self.now - timedelta(seconds=55)
                report["protection"] |= {"name": f"nanny-{made_at:%Y%m%d-%H%M%S}", "made_at": stamp(made_at)}
        if record["mode"] == "apply" and not record["downgrade"]:
            found |= {"outcome": self.outcome, "success": self.outcome == "ok", "report": report | self.reported}
        for symptom in report.get("regression_check", {}).get("regressions", ()):
            symptom |= {"subject": "GET /cart", "service": "nginx.service", "text": "GET /cart fails with status 502."}
            symptom["quote"] = symptom["quote"] or "upstream prematurely closed connection"
        installed = found["report"]["installed"]
        rows = (row.split(" ", 2) for row in installed["rows"])
        installed["rows"] = [f"{name} {VERSIONS[name][number]} {rest}" for name, number, rest in rows]
        return with_versions(found)

    def mail(self, kind: str) -> message.Message:
        """Return the last message about a kind of event."""
        events = self.write(lambda tx: event_store.after(tx, 0, 1000, fleet_events.subject(DEFAULT)))
        event = [one for one in events if one.kind == kind][-1]
        return self.write(lambda tx: message.of_event(tx, event, event.payload["record"], golden_message.ADDRESS))

    def compare(self, name: str, kind: str) -> None:
        mail = self.mail(kind)
        assert 0 < len(f"{mail.short}\n{mail.url}") <= short_report.LIMIT
        golden_message.compare_mail(name, asdict(mail))

    def roll_back(self) -> None:
        (snapshot,) = self.http.get("/api/snapshots").json()["items"]
        request = {"kind": "rollback", "agent_id": "a1", "vmid": 100, "snapshot": snapshot["name"]}
        order = self.http.post("/api/orders", json=request).raise_for_status().json()
        self.begin(order).raise_for_status()
        self.now += timedelta(seconds=20)
        self.http.post(f"/api/orders/{order['id']}/result", json={"outcome": "ok", "claim": "c"}).raise_for_status()


def with_versions(value: Any) -> Any:
    if isinstance(value, list):
        return [with_versions(one) for one in value]
    if not isinstance(value, dict):
        return value
    real = VERSIONS.get(value.get("name"), {})
    return {key: real.get(one, one) if key.endswith("version") else with_versions(one) for key, one in value.items()}


@pytest.fixture
def web1(node: Node, monkeypatch: pytest.MonkeyPatch) -> Debian:
    made = Debian(node.http, node.now, signal="request")
    monkeypatch.setitem(vars(node.http.app.state.control), "clock", lambda: made.now)
    window = {"name": "weekly", "cron": "0 3 * * 0", "duration_seconds": 7200, "time_zone": "Europe/Berlin"}
    created = node.http.post("/api/windows", json=window)
    assert created.is_success, created.text
    return made


def fail_later(web1: Debian, faulty: str, why: str = "library") -> None:
    web1.guilty, web1.why = faulty, why
    web1.patch()
    web1.now += timedelta(minutes=15)
    web1.check()
    web1.now += timedelta(minutes=3)


def test_good_patch(web1: Debian) -> None:
    web1.reported = {"probes": [{"name": "services", "healthy": True}]}
    web1.patch()
    web1.compare("patch-good", "patch.ended")


def roll_back_a_patch(web1: Debian) -> None:
    probes = [*BROKEN["probes"], {"name": "services", "stage": "after_rollback", "healthy": True}]
    web1.outcome = "rolled_back"
    web1.reported = BROKEN | {"rolled_back": True, "discarded_seconds": 55, "probes": probes, "restarted": []}
    web1.patch()


def test_patch_that_was_rolled_back(web1: Debian) -> None:
    roll_back_a_patch(web1)
    web1.compare("patch-rolled-back", "patch.ended")


def test_the_verdict_names_the_lost_service_for_programs(web1: Debian) -> None:
    roll_back_a_patch(web1)
    (patch,) = [one for one in web1.http.get("/api/orders").json()["items"] if one["outcome"] == "rolled_back"]
    assert patch["verdict"]["breakage"]["lost"] == [{"kind": "service", "name": "nginx.service", "how": "failed"}]


def test_short_and_combined_messages_keep_the_data_loss(web1: Debian) -> None:
    roll_back_a_patch(web1)
    mail = web1.mail("patch.ended")
    (loss,) = mail.data_loss
    period = loss.removeprefix("Data loss: ")
    alarms = [message.alarm(f"Node pve{number} is offline", [], web1.now) for number in range(90)]
    combined = message.combine([*alarms, mail])
    assert [text.count(period) for text in (mail.short, combined.body, combined.short)] == [1, 1, 1]
    assert "rolled back" in combined.title
    assert len(f"{combined.short}\n{combined.url}") <= short_report.LIMIT


def test_failed_health_check_without_a_rollback(web1: Debian) -> None:
    web1.outcome, web1.reported = "unhealthy", BROKEN
    web1.patch(rollback="never")
    web1.compare("health-check-failed", "patch.ended")


def test_health_check_that_could_not_run(web1: Debian) -> None:
    reason = "The services could not be read: systemctl did not answer within 30 seconds."
    probes = [{"name": "services", "stage": stage, "healthy": None, "reason": reason} for stage in ("before", "after")]
    web1.reported = {"watch": None, "probes": probes}
    web1.patch()
    web1.compare("health-check-unknown", "patch.ended")


@pytest.mark.parametrize(
    ("name", "why", "kind"),
    [("late-failure", "library", "failure.found"), ("late-regression", "named", "regression.found")],
)
def test_failure_after_a_patch(web1: Debian, name: str, why: str, kind: str) -> None:
    fail_later(web1, "nginx", why)
    web1.compare(name, kind)


@pytest.mark.parametrize(("name", "faulty"), [("search-found", "openssl"), ("search-not-the-updates", "disk")])
def test_search_with_a_clear_result(web1: Debian, name: str, faulty: str) -> None:
    web1.signal = "page"
    fail_later(web1, faulty)
    web1.downgrade(search=True)
    web1.compare(name, "downgrade.ended")


def test_search_with_contradicting_tests(web1: Debian) -> None:
    fail_later(web1, "nginx")
    key = start(web1, ask=True)
    while question := show(web1, key)["question"]:
        answer(web1, key, question["step"], "works" if question["step"] == 2 else "fails")
    web1.compare("search-unreliable", "downgrade.ended")


def test_search_without_an_answer(web1: Debian) -> None:
    fail_later(web1, "nginx")
    key = start(web1, ask=True)
    web1.work()
    answer(web1, key, 1, "fails")
    web1.work()
    web1.now += trials.ANSWER_TIME
    web1.work()
    web1.compare("search-aborted", "downgrade.ended")


def test_search_without_any_answer_does_not_claim_that_the_failure_continues(web1: Debian) -> None:
    fail_later(web1, "nginx")
    key = start(web1, ask=True)
    web1.work()
    web1.now += trials.ANSWER_TIME
    web1.work()
    reason = show(web1, key)["reason"]
    assert "unknown whether the failure still occurs" in reason
    assert "not fixed" not in reason


def test_downgrade_that_no_client_has_used(web1: Debian) -> None:
    web1.has_clients = False
    fail_later(web1, "nginx", "named")
    web1.downgrade("nginx")
    web1.compare("downgrade-unverified", "downgrade.ended")


def test_manual_rollback(web1: Debian) -> None:
    web1.patch()
    web1.now += timedelta(minutes=25)
    web1.roll_back()
    web1.compare("manual-rollback", "updates.undone")
    assert web1.mail("rollback.ended").data_loss == web1.mail("updates.undone").data_loss
