import re
import shlex
from typing import Any

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st
from typer.main import get_command

from nanny_ops.cli.operator.main import app
from nanny_ops.control.assistant import grammar, intent, triage
from nanny_ops.control.assistant.call_arguments import MUTATING_TOOLS
from nanny_ops.control.assistant.fleet_view import FleetView
from nanny_ops.control.assistant.run_state import RunState
from nanny_ops.control.db.tables.proxmox import guests
from nanny_ops.control.windows import window_service
from nanny_ops.protocol.assistant import ToolCall
from nanny_ops.protocol.window import WindowRequest
from tests.support.tree import ROOT
from tests.unit.control.assistant.site import Site

Meaning = tuple[str, dict[str, Any]]
#: Phrases with their meanings, written apart from the grammar.
TARGETS: list[Meaning] = [
    ("web1", {"targets": ["web1"]}),
    ("ct 101 and db1", {"targets": ["web1", "db1"]}),
    ("101 to 103", {"targets": ["web1", "web2", "db1"]}),
    ("web*", {"targets": ["web1", "web2"]}),
    ("all containers", {"kind": "lxc"}),
    ("the prod guests on pve1", {"kind": "guest", "tags": ["prod"], "nodes": ["pve1"]}),
    ("all guests except web2", {"kind": "guest", "exclude": ["web2"]}),
    ("the containers that are not tagged dev", {"kind": "lxc", "exclude": ["wiki", "legacy"]}),
]
LIMITS: list[Meaning] = [
    ("", {}),
    (", security only", {"security_only": True}),
    (", only openssl and nginx", {"packages": ["openssl", "nginx"]}),
]
TIMES: list[Meaning] = [
    ("", {}),
    *((text, {"when": text}) for text in ("now", "tonight", "in 3 hours", "tomorrow evening at 7")),
    ("on saturday at 02:00", {"when": "saturday at 02:00"}),
]
REBOOTS: list[Meaning] = [
    ("", {}),
    ("and reboot if needed", {"reboot": True}),
    ("and reboot", {"reboot": True, "always_reboot": True}),
    ("but do not reboot", {"reboot": False}),
]
#: The only words that may leave a plan as it is: courtesy, and words that repeat what the request says already.
NEUTRAL = set(
    re.findall(
        r"\S+",
        """please ok okay yes hi hey just lets thanks , . ; ! ? the my our all of and then but for with as
    only it them afterwards right now immediately updates patches fixes ct cts container containers lxc lxcs vm vms
    guest guests node nodes""",
    )
)
#: Each word of the grammar, names of each kind, and words that change a request in real life.
WORDS = {
    *re.findall(r"[a-z]{2,}", str(list(grammar.RULES.values()))),
    *re.findall(
        r"\S+",
        """web2 db1 wiki backup 104 999 pve2 prod dev alpha debian 13 nginx openssl kernel nas 2 3am
    23:00 saturday never later unless after before hold back leave mail last half - / & ( \u274c""",
    ),
}


@st.composite
def requests(draw: st.DrawFn) -> tuple[str, ToolCall]:
    verb = draw(st.sampled_from(["patch", "update", "scan", "reboot"]))
    tool = f"{verb.replace('update', 'patch')}_targets"
    phrases = (TARGETS, LIMITS, TIMES, REBOOTS) if tool == "patch_targets" else (TARGETS,)
    parts = [draw(st.sampled_from(choices)) for choices in phrases]
    arguments = {key: value for _, meaning in parts for key, value in meaning.items()}
    return " ".join([verb, *(text for text, _ in parts)]), ToolCall(tool=tool, arguments=arguments)


def changes(view: FleetView, message: str) -> list[ToolCall]:
    calls = triage.plan_calls(view, RunState(question=message)).tool_recommendations
    return [call for call in calls if call.tool in MUTATING_TOOLS]


# The fixture is only read.
@settings(max_examples=100, deadline=None, suppress_health_check=list(HealthCheck))
@given(request=requests(), data=st.data())
def test_no_word_added_to_an_accepted_request_is_ignored(
    known: Site, request: tuple[str, ToolCall], data: st.DataObject
) -> None:
    message, call = request
    words = message.split()
    at = data.draw(st.integers(0, len(words)))
    strange = st.text(st.characters(exclude_categories=("Z", "C", "N")), min_size=1).filter(
        lambda text: not set(grammar.split(text)) <= NEUTRAL
    )
    added = data.draw(st.lists(st.sampled_from(sorted(WORDS - NEUTRAL)) | strange, min_size=1, max_size=10))

    def check(view: FleetView) -> None:
        assert changes(view, message) == [call]
        for word in added:
            assert changes(view, " ".join([*words[:at], word, *words[at:]])) != [call], word

    known.view(check)


@pytest.mark.parametrize(
    ("message", "words", "command"),
    [
        (
            "patch web1 tonight, then reboot web1",
            "'web1' after 'patch web1 tonight, then reboot'",
            "patch 101",
        ),
        ("patch web1 without openssl", "'openssl' after", "patch 101 --exclude openssl"),
        ("upgrade web1 but hold back openssl", "'hold back openssl'", "patch 101 --exclude openssl"),
        ("restart mail on web1", "'mail on web1'", "investigate 101"),
        ("restart backup on web1", "'on web1'", "investigate 101"),
        ("restart pveproxy on pve1", "'pveproxy on pve1'", "investigate pve1"),
        ("upgrade pve1 to proxmox 9", "'to proxmox 9'", "node patch pve1"),
        ("reboot db1 tonight", "'tonight'", "reboot 103"),
        ("patch db1 every sunday", "'every sunday'", "schedule add"),
        ("patch web1 -web2", "'- web2'", "patch "),
        ("patch pve1 and reboot", "do not reboot nodes", "node patch"),
        ("Put pve1 into maintenance", "cannot make that change", "node patch pve1"),
    ],
)
async def test_a_refusal_has_the_words_and_the_nearest_command(
    known: Site, message: str, words: str, command: str
) -> None:
    state = await known.ask(message)
    assert state.evidence == []
    assert words in state.results.report.markdown
    assert f"Nearest command: 'nanny-ops {command}" in state.results.report.markdown


@pytest.mark.parametrize(
    "message",
    [
        "patch web1 and web2, but web2 only openssl",
        "patch web1 and 102 except web2",
        "patch all containers but web2 security updates only",
        "patch all containers but web2 with a snapshot first",
    ],
)
async def test_a_request_that_may_narrow_the_work_for_one_guest_is_declined(known: Site, message: str) -> None:
    state = await known.ask(message)
    assert state.pending_actions == []
    assert "Nearest command: 'nanny-ops patch" in state.results.report.markdown


async def test_a_plan_for_a_guest_has_the_health_check_that_its_rollback_needs(known: Site) -> None:
    (action,) = (await known.ask("patch web1")).pending_actions
    assert [probe["kind"] for probe in action.arguments["request"]["policy"]["probes"]] == ["services"]


async def test_a_plan_without_protection_says_so_first(known: Site) -> None:
    (action,) = (await known.ask("patch pve1")).pending_actions
    assert action.preview.startswith("No snapshot, no rollback")


def test_the_requests_in_the_docs_are_accepted(site: Site) -> None:
    night = WindowRequest(name="night", cron="0 5 * * *", duration_seconds=7200)
    site.database.write_now(lambda tx: window_service.create(tx, site.person, night, site.now))
    section = (ROOT / "docs/reference/assistant.md").read_text().partition("## Requests")[2].partition("\n## ")[0]
    examples = re.findall("`([^`]+)`", "".join(re.findall(r"(?m)^\|.*", section)))
    assert len(examples) > 15
    assert site.view(lambda view: [text for text in examples if not changes(view, text)]) == []


def test_each_nearest_command_exists_with_its_options() -> None:
    named = re.findall(r"'nanny-ops ([^']+)'", " ".join(intent.NEAREST.values()))
    assert named
    for text in named:
        command: Any = get_command(app)
        words = shlex.split(re.sub(r"^(patch|reboot) GUEST", r"\1 now", text.replace("node patch", "node patch run")))
        while hasattr(command, "get_command"):
            command = command.get_command(None, words.pop(0))
        assert {word for word in words if word.startswith("--")} <= {
            name for one in command.params for name in one.opts
        }


@pytest.mark.parametrize(
    "thread",
    [
        "take a backup and then patch db1",
        "update web2 and shut it down afterwards",
        "patch web1 except web2",
        "patch the prod containers tagged dev",
        "reboot ct 103",
        "restart the backup",
        "patch the container",
        "patch web1 today at 1am",
        "which guests need updates? patch web1",
        "patch web1" + " " * 600 + "next year",
        "which guests need updates? >> reboot it",
        "which guests need updates? >> patch web1 without openssl >> patch them",
        "how long would it take to patch web1 >> patch web1 next month >> do it",
        "how long would it take to patch web1 next month >> do it",
        "reboot web1 >> and web2?",
    ],
    ids=lambda text: text[:70],
)
async def test_ambiguous_change_request_produces_no_action(known: Site, thread: str) -> None:
    states = [await known.ask(message) for message in thread.split(" >> ")]
    assert states[-1].pending_actions == []


@pytest.mark.parametrize(
    ("thread", "preview"),
    [
        ("patch 101 to 103", "all packages with updates on web1, web2, db1 now"),
        ("patch web1 and reboot", "all packages with updates on web1 now, then reboot"),
        ("patch web1 and reboot if needed", "all packages with updates on web1 now, rebooting where required"),
        ("any security updates? >> patch them", "all packages with security updates on web1, web2 now"),
        ("any security updates? >> install all updates on them", "all packages with updates on web1, web2 now"),
        ("which guests need a reboot? Patch them.", "all packages with updates on db1 now"),
        ("patch wbe1 >> web1", "all packages with updates on web1 now"),
        ("patch >> web1", "all packages with updates on web1 now"),
        ("patch web1 >> only nginx", "nginx on web1 now"),
    ],
)
async def test_planned_action_matches_the_request(known: Site, thread: str, preview: str) -> None:
    states = [await known.ask(message) for message in thread.split(" >> ")]
    (action,) = states[-1].pending_actions
    assert action.preview.endswith(f"Upgrade {preview}")


async def test_a_snapshot_that_was_asked_for_is_required(known: Site) -> None:
    [action] = (await known.ask("patch web1 with a snapshot")).pending_actions
    assert action.arguments["request"]["policy"]["protect"] == "require-snapshot"


async def test_a_name_of_both_a_guest_and_software_is_not_guessed(site: Site) -> None:
    site.change(guests, "web2", name="nginx")
    assert "two meanings" in await site.answer("update nginx on pve2")
    assert "also software" in await site.answer("update all containers except nginx")
    assert (await site.ask("update nginx")).pending_actions[0].target == "nginx"
    assert (await site.ask("update nginx on web1")).pending_actions[0].preview == "Upgrade nginx on web1 now"


async def test_the_longer_form_of_a_request_must_be_understood_too(known: Site) -> None:
    state = await known.ask("patch web1", references={"user_request": "patch web1 but not openssl"})
    assert state.pending_actions == []
