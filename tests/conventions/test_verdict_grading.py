"""The benchmark of verdicts reads its scenarios, and counts each kind of mistake."""

import re
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from benchmarks._verdicts import blamed
from benchmarks._verdicts.figures import figures
from benchmarks._verdicts.finding import Finding
from benchmarks._verdicts.scenario import SELF_HOSTED_SETS, Scenario, load, load_all
from benchmarks._verdicts.server_image import GROUPS
from benchmarks._verdicts.sweep import differences, listed
from benchmarks._verdicts.trial import Search, Trial, saved_trials
from nanny_ops.protocol import held_text
from nanny_ops.protocol.verdict import Breakage
from tests.support.golden_message import MESSAGES
from tests.support.tree import ROOT

HARMFUL = Scenario(file=Path("known/a.sh"), harmful=True, guilty="app", cause="No module")


def test_the_manual_names_only_scenarios_and_sets_that_exist() -> None:
    names = {name for scenario in load_all() for name in (scenario.name, scenario.set)}
    page = (ROOT / "docs/development/benchmarks.md").read_text().splitlines()
    commands = [line.partition("#")[0].split()[3:] for line in page if line.startswith("./run bench verdicts")]
    named = {word for words in commands for word in words if not word.startswith("--")}
    assert named
    assert named <= names


def test_the_name_self_hosted_selects_no_unseen_guest() -> None:
    assert {one.set for one in load_all() if "self-hosted" in one.names} == {"self-hosted"}


@pytest.mark.parametrize("name", ["untidy", *SELF_HOSTED_SETS])
def test_each_shared_guest_has_a_healthy_and_a_harmful_update(name: str) -> None:
    guests = sorted(file.stem for file in (ROOT / "benchmarks/_verdicts" / name / "guests").glob("*.sh"))
    updates = sorted((one.guest, one.harmful) for one in load_all() if one.set == name)
    assert guests
    assert updates == [(guest, harmful) for guest in guests for harmful in (False, True)]


@pytest.mark.parametrize(
    "labels", ["", "harmful", "healthy guilty=app", "healthy harmful guilty=app", "healthy reboot"]
)
def test_wrong_labels_are_refused(tmp_path: Path, labels: str) -> None:
    (tmp_path / "a.sh").write_text(f"labels {labels}\n")
    with pytest.raises(ValueError, match=r"a\.sh"):
        load(tmp_path / "a.sh")


@pytest.mark.parametrize(("level", "flagged"), [("success", False), ("warning", False), ("degraded", True)])
def test_a_good_outcome_is_flagged_only_by_a_level_worse_than_warning(level: str, flagged: bool) -> None:
    assert Trial(HARMFUL, answer={"outcome": "ok", "verdict": {"level": level}}).flagged is flagged


def test_a_flag_is_no_good_morning_and_an_unplayed_scenario_is_no_result() -> None:
    def told(outcome: str, line: str, *suspects: str) -> dict[str, Any]:
        orders = [{"mode": "apply", "report": {"suspects": [{"name": name}]}} for name in suspects]
        return {"orders": orders, "answer": {"outcome": outcome, "verdict": {"breakage": {"line": line}}}}

    healthy = Scenario(file=Path("held-out/b.sh"), harmful=False)
    trials = [
        Trial(HARMFUL, "good morning", **told("ok", "Started", "zlib1g", "app")),
        Trial(HARMFUL, "lacks updates", **told("rolled_back", "No module named x", "app")),
        Trial(HARMFUL, "broken", **told("failed", "")),
        Trial(HARMFUL, "not played"),
        Trial(healthy, "good morning", rollbacks=1, **told("ok", "")),
    ]
    found = {figure.name: (figure.value, figure.unit, figure.within) for figure in figures(trials)}
    assert found["all: good endings"] == (1, "of 3", False)
    assert found["all: guests with an innocent update blamed"] == (0, "of 4", True)
    for name in ("broken, and flagged", "first suspect is guilty", "decisive line is quoted"):
        assert found[f"harmful: {name}"] == (1, "of 3", None)
    assert found["healthy: ever repaired"] == (1, "of 1", False)
    assert found["healthy: left without updates"] == (0, "of 1", True)
    assert found["not played"] == (1, "of 5", False)
    assert "known, healthy: good mornings" not in found


@pytest.mark.parametrize(
    ("cause", "mail", "is_named"),
    [
        ("The likely cause is app 1.1.", "The likely cause is\napp 1.1.", True),
        ("It is one of these: zlib1g 2, app 1.1.", "It is one of these: zlib1g 2, app 1.1.", True),
        ("The likely cause is app 1.1.", "2 updates: app, zlib1g", False),
        ("The likely cause is app-docs 1.1.", "The likely cause is app-docs 1.1.", False),
        ("It is likely zlib1g 2. It also uses app 1.1.", "It is likely zlib1g 2. It also uses app 1.1.", False),
    ],
)
def test_an_update_is_named_only_if_a_mail_gives_it_as_the_cause(cause: str, mail: str, is_named: bool) -> None:
    assert Trial(HARMFUL, "broken", story={"cause": cause}, mails=[mail]).is_named is is_named


@pytest.mark.parametrize(
    ("text", "names"),
    [
        ("The likely cause is\nlibssl3 3.0.1-1. Other updates that nginx uses: zlib1g 1:1.2.", "libssl3"),
        ("The likely cause is php8.2-fpm 8.2.1, since nginx names it.", "php8.2-fpm"),
        ("The likely cause is among app 1.1, zlib1g 2 and 3 more.", "app zlib1g"),
        ("web1 has a regression, likely from tzdata\nIts patch passed.", "tzdata"),
        ("The cause is app 1.1 and libc6 2.36, proven by tests on the guest.", "app libc6"),
        ("Suspect: app 1.1 (likely: it owns the failing service). As likely: cron, at.", "app cron at"),
        ("Run 'nanny-ops patch downgrade\nweb1 openssl --allow-vendor'.", "openssl"),
        ("app 1.1 broke web1 (confirmed).", "app"),
        ("Cause: app 1.1 (likely: it is the package)\n  libapp1, at (likely, for the same reason)", "app libapp1 at"),
        ("Suspect: app 1.1 (a guess). As likely: cron.", ""),
        ("The cause is not known yet, and may be among these: app 1.1.", ""),
        ("If an update is the cause, it is one of these: app 1.1, zlib1g 2.", ""),
        ("It is one of these: app 1.1, zlib1g 2. Run 'nanny-ops patch downgrade web1 --search'.", ""),
        ("See 'nanny-ops patch downgrade web1' and then 'nanny-ops status'.", ""),
    ],
)
def test_an_update_is_blamed_if_it_is_called_likely_or_the_cause_or_is_offered_by_name(text: str, names: str) -> None:
    assert blamed.updates(text) == set(names.split())


def test_a_long_list_of_versions_that_blames_nothing_is_read_at_once() -> None:
    assert blamed.updates(", ".join(f"lib{number} 3.0.15-1~deb12u1" for number in range(40))) == set()


def test_the_outlook_of_a_story_names_the_holds() -> None:
    outlook = "Meanwhile, other guests and hosts do not get at 3. Other guests and hosts skip cron 3, curl 7 once."
    assert blamed.held(outlook) == {"at", "cron", "curl"}
    assert not blamed.held("This symptom holds no update back.")


def test_the_words_of_the_product_for_a_cause_are_read_as_blame() -> None:
    assert blamed.updates(held_text.cause([("app", "1.1")], "guest")) == {"app"}
    assert blamed.updates(Breakage(package="app", version="1.1", why="named").suspect) == {"app"}


@pytest.mark.parametrize(
    ("name", "blames", "holds"),
    [
        ("patch-good", "", ""),
        ("patch-rolled-back", "", "nginx"),
        ("health-check-failed", "nginx", "nginx"),
        ("health-check-unknown", "", ""),
        ("late-failure", "", ""),
        ("late-regression", "nginx", "nginx"),
        ("search-found", "openssl", "openssl"),
        ("search-not-the-updates", "", ""),
        ("search-unreliable", "", ""),
        ("search-aborted", "", ""),
        ("downgrade-unverified", "", "nginx"),
        ("manual-rollback", "", "acl libssl3 nginx openssl"),
        ("run-good", "", ""),
        ("run-rollback", "", "webshop"),
    ],
)
def test_blame_and_holds_are_read_from_the_golden_messages(name: str, blames: str, holds: str) -> None:
    text = (MESSAGES / f"{name}.txt").read_text()
    assert (blamed.updates(text), blamed.held(text)) == (set(blames.split()), set(holds.split()))


@pytest.mark.parametrize(
    ("name", "word"), [("health-check-failed", "nginx"), ("late-regression", "nginx"), ("late-failure", "--search")]
)
def test_the_first_command_of_a_golden_message_is_the_offered_downgrade(name: str, word: str) -> None:
    text = (MESSAGES / f"{name}.txt").read_text()
    first = re.findall(r"'nanny-ops ([^']+)'", text)[0]
    assert first.split() == blamed.offers(text)[0] == ["patch", "downgrade", "web1", word]


def test_a_good_morning_is_wrong_if_a_mail_blames_a_package_of_another_source() -> None:
    mails = ["The likely cause is libapp1 1.1.", "The likely cause is zlib1g 2."]
    trial = Trial(HARMFUL, "good morning", family=["libapp1"], mails=mails)
    assert (trial.ends_well, trial.blames, trial.right) == (True, {"zlib1g"}, False)


@pytest.mark.parametrize(("is_offered", "helps"), [(True, True), (True, False), (False, True)])
def test_a_mailed_update_ends_well_only_by_the_command_of_the_mail(is_offered: bool, helps: bool) -> None:
    trial = Trial(HARMFUL, "broken", mails=["app.service has failed."])
    trial.is_taken_back, trial.admin_names_package = helps, not is_offered
    assert trial.ends_well is (is_offered and helps)


@pytest.mark.parametrize(
    ("faulty", "steps", "works", "counts"),
    [(["app"], 11, True, True), (["app"], 12, True, False), (["app"], 8, False, False),
     (["app", "sed"], 8, True, False), ([], 8, True, False)],
)  # fmt: skip
def test_a_search_counts_if_it_names_only_the_faulty_update_within_the_bound_and_the_guest_works(
    faulty: list[str], steps: int, works: bool, counts: bool
) -> None:
    search = Search(candidates=23, steps=steps, faulty=faulty)
    trial = Trial(replace(HARMFUL, is_search=True), "good morning", is_taken_back=works, search=search)
    found = {figure.name: figure.value for figure in figures([trial])}
    assert found["search: found within 6 + log2(n) tests"] == counts


def test_an_event_counts_only_for_what_it_adds() -> None:
    def check(*keys: str) -> dict[str, Any]:
        return {"patch_ids": ["p"], "regressions": [{"key": key, "since": "", "state": "fails"} for key in keys]}

    findings = [
        Finding(),
        Finding(event="a", mails=["If an update is the cause, it is one of these: cron 3, at 3."], check=check()),
        Finding(event="b", is_regressed=True, held=["cron"], check=check("x")),
        Finding(event="c", is_regressed=True, held=["cron"], check=check("x")),
        Finding(event="d", is_regressed=True, held=["cron"], check=check("x", "y")),
        Finding(event="e"),
    ]
    scenario = Scenario(file=Path("everyday/a.sh"), harmful=False, events=tuple("abcde"))
    trial = Trial(scenario, "good morning", answer={"outcome": "ok"}, findings=findings, days=5, mails_by_day=1)
    charged = {finding.event: charges for finding, charges in trial.charges if charges}
    assert charged == {"b": {"regressed", "hold of cron"}, "d": {"regressed"}}
    found = {figure.name: figure.value for figure in figures([trial])}
    names = ("events with an innocent update blamed", "mails by day", "days without a comparison")
    assert [found[f"everyday: {name}"] for name in names] == [2, 1, 1]


def test_a_mail_on_a_healthy_day_is_false() -> None:
    healthy = Scenario(file=Path("held-out/b.sh"), harmful=False)
    trial = Trial(healthy, "good morning", answer={"outcome": "ok"}, days=100, mails_by_day=2)
    (found,) = [figure for figure in figures([trial]) if figure.name == "healthy: false mails"]
    assert (found.value, found.within, trial.right) == (2, False, False)


def test_the_trials_of_several_runs_add_up_and_the_last_of_a_scenario_counts(tmp_path: Path) -> None:
    first, second = load_all()[:2]
    trials = [Trial(first, "broken"), Trial(first, "lacks updates", lacking=["zlib1g"]), Trial(second, "good morning")]
    trials[-1].findings = [Finding(event="a", held=["zlib1g"])]
    for trial in trials:
        trial.save(tmp_path)
    assert saved_trials(tmp_path, load_all()) == trials[1:]


@pytest.mark.parametrize(
    ("healthy", "changes", "level", "silent"),
    [(True, [], "success", False), (True, None, "success", True), (None, None, "warning", True),
     (None, None, "unknown", False)],
)  # fmt: skip
def test_a_guest_is_unchecked_in_silence_if_it_passes_without_a_comparison(
    healthy: bool | None, changes: list[object] | None, level: str, silent: bool
) -> None:
    report = {"probes": [{"name": "services", "stage": "after", "healthy": healthy}], "service_changes": changes}
    order = {"outcome": "ok", "report": report}
    trial = Trial(HARMFUL, answer={"outcome": "ok", "verdict": {"level": level}}, orders=[order])
    assert trial.unchecked_in_silence is silent


def test_the_sweep_names_what_a_profile_misses_or_invents() -> None:
    units = ["nginx.service loaded active running A web server", "ssh.service loaded failed failed OpenSSH"]
    sockets = [
        'tcp LISTEN 0 511 0.0.0.0:80 0.0.0.0:* users:(("nginx",pid=7,fd=5))',
        'udp UNCONN 0 0 0.0.0.0:45123 0.0.0.0:* users:(("squid",pid=9,fd=8))',
        'u_str LISTEN 0 80 /run/mysqld/mysqld.sock 4711 * 0 users:(("mariadbd",pid=8,fd=3))',
    ]
    truth = listed(units, sockets)
    rows = ["service nginx.service running - -", "service ssh.service running - -", "port tcp/80 :: - -", "end x"]
    assert differences(rows, truth, truth) == [
        "missed failed ssh.service",
        "missed socket /run/mysqld/mysqld.sock mariadbd",
        "invented service ssh.service",
    ]
    assert differences(rows[:-1], truth, truth) == ["there is no profile"]


def test_the_sweep_plays_at_least_sixty_packages_on_both_debians() -> None:
    for debian in (12, 13):
        groups = [one.group for one in load_all() if one.set == "sweep" and one.debian == debian]
        assert len({package for group in groups for package in GROUPS[group].split()}) >= 60
