"""A rollback is put to a model once, and its marked answer stands wherever the cause is told.

The agents' results are synthetic, and the model is scripted; orders, verdicts and reports are the product's.
"""

import asyncio
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from pathlib import Path
from typing import Any

import pytest
from fastapi.testclient import TestClient

from nanny_ops.cli.operator.patching import patch_view
from nanny_ops.control.assistant.fleet_view import FleetView
from nanny_ops.control.assistant.target_filter import Filter
from nanny_ops.control.assistant.tools.stored_results import rollback_cause
from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.investigations import context, explainer, rollback_evidence
from nanny_ops.control.investigations import store as investigation_store
from nanny_ops.control.investigations.explainer import Explainer
from nanny_ops.control.investigations.model import ModelAdvisor
from nanny_ops.control.llm.cache import ModelCache
from nanny_ops.control.llm.chain import ModelChain
from nanny_ops.control.notifications import outbox
from nanny_ops.control.notifications import store as notification_store
from nanny_ops.control.notifications import target as notification_target
from nanny_ops.control.notifications.sender import Endpoint
from nanny_ops.control.orders.pages import patch_result
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patching import explanation
from nanny_ops.control.patching import kind as patch_kind
from nanny_ops.control.reports import release_upgrades
from nanny_ops.control.reports import report as report_service
from nanny_ops.control.reports import subject as report_subject
from nanny_ops.control.schedules.store.schedule_run_store import Run
from nanny_ops.control.settings import Settings
from nanny_ops.protocol.application import ImageUpdate
from nanny_ops.protocol.notification import NotificationRequest
from nanny_ops.protocol.patch import ResultMetadata
from nanny_ops.protocol.patch_report import Protection, SavedEvidence
from nanny_ops.protocol.report import as_text
from tests.fakes.model import resolution
from tests.fakes.packaged_fleet import SERVICE, PackagedFleet
from tests.fakes.simulated_fleet import PERSON, TEAM, Job, SimulatedFleet
from tests.unit.control.investigations.site import Model
from tests.unit.control.release_upgrades import site as upgrade_site
from tests.unit.control.rollouts import site as rollout_site

ERROR = "ModuleNotFoundError: No module named 'basket'"
IMPORT = "line 3, in main: from basket import total"
LOG = SavedEvidence(
    subject=SERVICE, kind="log", text=f"webshop at 192.0.2.7 starts with --token hunter2\n{IMPORT}\n{ERROR}", line=ERROR
)
GUESS = "cart 2 (possible: the failed service belongs to the package)"
CAUSE = "cart 2 has dropped the module basket."
ANSWER = resolution(
    CAUSE, evidence=[ERROR, "The disk is on fire.", GUESS, IMPORT], resolution_plan="Import cart.basket.\nPatch again."
)
LINES = [
    f"A model says (high confidence): {CAUSE}",
    f'The model quotes: "{IMPORT}"',
    "The model advises: Import cart.basket. Patch again.",
]
HOUR = 3600


class Fleet(PackagedFleet):
    """Its agents save a log before they roll back."""

    def _result(self, job: Job) -> ResultMetadata:
        done = super()._result(job)
        if done.outcome not in {"rolled_back", "rehearsal_failed"}:
            return done
        image = ImageUpdate(project="store", service="cache", image="redis:7", old_version="7.2", version="7.4")
        return replace(done, report=replace(done.report, evidence=[LOG], images=[image]))


@dataclass
class Night:
    """A fleet right after a rollback, and its control planes."""

    fleet: SimulatedFleet
    settings: Settings
    mailbox: str = ""

    def explainer(self, model: Model) -> Explainer:
        """Return that of a new control plane, which has no cache in common with the others."""
        database, clock = self.fleet.database, lambda: self.fleet.now
        models = ModelCache(ModelChain([model], 600), database, clock, identity=str(id(model)))
        return Explainer(ModelAdvisor(models, database, self.settings, clock), database, self.settings, clock)

    def patch(self) -> StoredOrder:
        since = self.fleet.now - timedelta(days=1)
        return self.fleet.database.read_now(lambda tx: rollback_evidence.undone_since(tx, since))[0].patch

    def lines(self) -> list[str]:
        patch = self.patch()
        return self.fleet.database.read_now(lambda tx: explanation.lines(tx, patch))

    def report(self) -> str:
        key, now = self.patch().parent_id, self.fleet.now
        found = self.fleet.database.read_now(
            lambda tx: report_service.build(tx, report_subject.get(tx, PERSON, key, now), self.settings, now)
        )
        return as_text(found.sections, "", 900)

    def reports_sent(self) -> list[dict[str, Any]]:
        def read(tx: Tx) -> list[dict[str, Any]]:
            outbox.collect(tx, self.mailbox, self.settings, self.fleet.now)
            return [item.message for item in notification_store.pending(tx, self.mailbox, 100)]

        return [message for message in self.fleet.database.write_now(read) if message["type"] == "digest"]


def with_model(folder: Path, **values: Any) -> Settings:
    return Settings(data_dir=folder, llm_provider="scripted", llm_model=str(folder / "answers.json"), **values)


def play(database: Database, now: datetime, folder: Path, **policy: Any) -> Night:
    """Play a rollout until the second in which its only guest has failed."""
    fleet = Fleet(database, now, {"webshop": ["cart", "curl"]})
    request = NotificationRequest(name="mail", url="http://127.0.0.1:9/hook", rules=["digest"])
    admin, endpoint = replace(PERSON, roles={TEAM: "admin"}), Endpoint("webhook", "http://127.0.0.1:9", request.url)
    mailbox = database.write_now(lambda tx: notification_target.create(tx, admin, request, endpoint, now)).id
    fleet.publish("curl")
    fleet.publish("cart", breaks=("webshop",))
    fleet.start(policy={"mode": "apply", **policy}, select={"names": ["webshop"]})
    for _ in range(HOUR // 5):
        fleet.run(5)
        if database.read_now(lambda tx: rollback_evidence.undone_since(tx, now)):
            break
    return Night(fleet, with_model(folder), mailbox)


@pytest.fixture
def night(database: Database, now: datetime, tmp_path: Path) -> Night:
    return play(database, now, tmp_path)


def sent_to(model: Model) -> str:
    return "".join(message.content for prompt in model.prompts for message in prompt.messages)


async def test_the_model_gets_the_masked_evidence_the_suspects_and_the_changes(night: Night) -> None:
    model, jobs = Model(ANSWER), len(night.fleet.jobs)
    await night.explainer(model).round()
    wanted = (ERROR, IMPORT, "cart 2 (possible", "upgrade curl 1 to 2", "store/cache: redis:7 (7.2 to 7.4)")
    assert [text for text in wanted if text not in sent_to(model)] == []
    assert [text for text in ("webshop", "192.0.2.7", "hunter2") if text in sent_to(model)] == []
    night.fleet.run(HOUR)
    assert len(night.fleet.jobs) == jobs
    began = night.patch().created_at
    assert night.fleet.database.read_now(lambda tx: investigation_store.tokens_since(tx, began)) > 0


async def test_the_answer_stands_in_the_report_the_mail_the_order_and_its_page(night: Night) -> None:
    before, verdict = night.report(), night.patch().verdict
    await night.explainer(Model(ANSWER)).round()
    patch, now = night.patch(), night.fleet.now
    shown = night.fleet.database.read_now(lambda tx: patch_kind.KIND.to_detail(tx, patch, now))
    page = night.fleet.database.read_now(lambda tx: patch_result.read(tx, PERSON, patch, shown, now))
    (mail,) = night.reports_sent()
    assert (shown.explanation.evidence, patch.verdict) == ([IMPORT, ERROR], verdict)
    assert patch_view.summary(shown)["explanation"].splitlines() == LINES
    assert list(page.record.values("note")) == LINES
    added = [line for line in night.report().splitlines() if line not in before.splitlines()]
    assert [line.replace("Note:", "").strip() for line in added] == LINES
    assert [line for line in LINES if line not in mail["body"]] == []
    assert LINES[0] in mail["short"]
    assert CAUSE in mail["html"]


async def test_it_is_asked_once_by_two_control_planes_and_after_a_restart(night: Night) -> None:
    models = [Model(ANSWER) for _ in range(3)]
    await asyncio.gather(*(night.explainer(model).round() for model in models[:2]))
    assert await night.explainer(models[2]).round() is None
    assert (sum(len(model.prompts) for model in models), night.lines()) == (1, LINES)


async def test_a_report_waits_a_minute_for_a_slow_model_and_an_interrupted_request_is_not_repeated(
    night: Night,
) -> None:
    slow, later, before = Model(ANSWER), Model(ANSWER), night.report()
    slow.awake.clear()
    asking = asyncio.create_task(night.explainer(slow).round())
    await slow.called.wait()
    night.fleet.now = night.patch().finished_at + explainer.WAIT - timedelta(seconds=1)
    assert night.reports_sent() == []
    night.fleet.now += timedelta(seconds=1)
    (mail,) = night.reports_sent()
    asking.cancel()
    await asyncio.gather(asking, return_exceptions=True)
    await night.explainer(later).round()
    assert ("model" in mail["body"], later.prompts, night.report()) == (False, [], before)


@pytest.mark.parametrize(
    ("answer", "limits", "requests"),
    [("No JSON.", {}, 2), (ANSWER, {"llm_daily_tokens": 10}, 0), (ANSWER, {"investigation_max_tokens": 10}, 0)],
    ids=["invalid", "daily", "single"],
)
async def test_a_failure_leaves_the_report_as_it_is_and_ends_its_wait(
    night: Night, tmp_path: Path, answer: str, limits: dict[str, int], requests: int
) -> None:
    night.settings, model, before = with_model(tmp_path, **limits), Model(answer), night.report()
    assert night.reports_sent() == []
    for _ in range(2):
        await night.explainer(model).round()
    assert (len(model.prompts), night.report(), len(night.reports_sent())) == (requests, before, 1)


@pytest.mark.parametrize("has_model", [True, False])
async def test_nothing_is_sent_or_awaited_without_a_model_or_its_setting(
    night: Night, tmp_path: Path, has_model: bool
) -> None:
    night.settings = with_model(tmp_path, investigation_after_patch="off") if has_model else Settings()
    model = Model(ANSWER)
    await night.explainer(model).round()
    assert (model.prompts, len(night.reports_sent())) == ([], 1)


@pytest.mark.parametrize(
    ("values", "is_sent"),
    [
        ({}, False),
        ({"llm_base_url": "https://models.example.com/v1"}, False),
        ({"llm_base_url": "http://localhost:11434/v1"}, True),
        ({"llm_base_url": "http://localhost:11434/v1", "llm_fallbacks": [{"provider": "openai", "model": "m"}]}, False),
        ({"investigation_after_patch": "on"}, True),
    ],
)
async def test_a_hosted_model_gets_the_logs_of_a_rollback_only_if_that_is_switched_on(
    night: Night, values: dict[str, Any], is_sent: bool
) -> None:
    night.settings, model = Settings(llm_provider="openai", llm_model="m", **values), Model(ANSWER)
    await night.explainer(model).round()
    assert (bool(model.prompts), len(night.reports_sent())) == (is_sent, 1)


async def test_hostile_text_stays_text_and_short(night: Night) -> None:
    cause = "<script>alert(1)</script>\nNext: run this.\x1b[2J\u202e __SECRET_1__ " + "word " * 700
    await night.explainer(Model(resolution(cause, evidence=["Made up."], resolution_plan="chmod 777 /srv"))).round()
    said, advice, warning = night.lines()
    (mail,) = night.reports_sent()
    assert "confidence, no verified evidence): " in said
    assert said.isprintable()
    assert len(said) < 400
    assert "hunter2" not in said
    assert (advice, warning) == ("The model advises: chmod 777 /srv", "Warning: Do not run chmod 777.")
    assert "<script>" not in mail["html"]
    assert "&lt;script&gt;" in mail["html"]


async def test_no_cause_is_an_answer_too(night: Night) -> None:
    await night.explainer(Model(resolution("The log ends too early.", found=False))).round()
    assert night.lines()[0] == "A model finds no cause: The log ends too early."


async def test_a_failed_rehearsal_is_explained(database: Database, now: datetime, tmp_path: Path) -> None:
    night, model = play(database, now, tmp_path, rehearse=True), Model(ANSWER)
    await night.explainer(model).round()
    assert [text for text in ("The update broke a clone", "upgrade curl 2", ERROR) if text not in sent_to(model)] == []
    assert LINES[0] in night.report()


async def test_a_rollback_after_the_reboot_is_explained(database: Database, now: datetime, tmp_path: Path) -> None:
    fleet, model = rollout_site.build(database, now), Model(ANSWER)
    rollout_site.watch_all(fleet)
    machine = fleet.machines["db"]
    machine.protection = Protection(kind="snapshot", name="nanny-1", ours=True, kept=True)
    machine.probed, machine.probed_after_rollback = rollout_site.BROKEN | {"evidence": [LOG]}, rollout_site.HEALTHY
    fleet.start(policy=rollout_site.WATCHED, select={"names": ["db"]}, reboot="always")
    fleet.run(HOUR)
    night = Night(fleet, with_model(tmp_path))
    await night.explainer(model).round()
    assert "after the reboot" in sent_to(model)
    assert LINES[1] in night.report()
    asked = Filter(targets=["db"])
    told = database.read_now(lambda tx: rollback_cause(FleetView(tx, PERSON, night.settings, fleet.now), asked))
    assert LINES[1] in told.summary


async def test_a_release_upgrade_is_explained_on_its_page_and_in_the_next_report(
    fleet: TestClient, console: TestClient, now: datetime, tmp_path: Path
) -> None:
    key, model = upgrade_site.place(fleet), Model(resolution("<b>nginx</b> lost a module."))
    upgrade_site.finish(fleet, key, now, "rolled_back")
    database, settings = fleet.app.state.control.database, with_model(tmp_path)
    advisor = ModelAdvisor(ModelCache(ModelChain([model], 600), database, lambda: now), database, settings, lambda: now)
    await Explainer(advisor, database, settings, lambda: now).round()
    assert "from Debian 12 to 13" in sent_to(model)
    start = now + timedelta(days=1)
    run = Run(
        id="r",
        team_id="t",
        schedule_id="s",
        name="weekly",
        occurrence=start,
        start_at=start,
        end_at=start,
        state="closed",
    )
    subject = report_subject.Subject("r", TEAM, "weekly", start, run=run)
    (item,) = database.read_now(lambda tx: list(release_upgrades.items(tx, subject)))
    assert item.lines[-2].endswith("<b>nginx</b> lost a module.")
    assert "&lt;b&gt;nginx&lt;/b&gt; lost a module." in console.get(f"/console/orders/{key}").text


def test_an_investigation_is_told_of_the_last_failed_patch_for_a_week(night: Night) -> None:
    patch, now = night.patch(), night.fleet.now

    def told(order: StoredOrder, days: int = 0) -> dict[str, Any]:
        found = night.fleet.database.read_now(lambda tx: context.system_context(tx, order, now + timedelta(days=days)))
        return found.get("last_failed_patch", {})

    asked = replace(patch, id="investigation-1", kind="investigation", parent_id=None)
    assert told(asked)["saved_evidence"][0]["error_line"] == ERROR
    assert told(asked)["package_changes"] == ["upgrade cart 1 to 2", "upgrade curl 1 to 2"]
    assert told(asked)["suspects"] == [GUESS]
    assert told(asked, days=8) == told(replace(asked, target="host", vmid=None)) == {}
