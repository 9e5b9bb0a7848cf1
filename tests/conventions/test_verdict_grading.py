"""The benchmark of verdicts reads its scenarios, and counts each kind of mistake."""

from pathlib import Path
from typing import Any

import pytest

from benchmarks._verdicts.figures import figures
from benchmarks._verdicts.scenario import SELF_HOSTED_SETS, Scenario, load, load_all
from benchmarks._verdicts.server_image import GROUPS
from benchmarks._verdicts.sweep import differences, listed
from benchmarks._verdicts.trial import Trial, saved_trials
from tests.support.tree import ROOT

HARMFUL = Scenario(file=Path("known/a.sh"), harmful=True, guilty="app", cause="No module")


def test_the_manual_names_only_scenarios_and_sets_that_exist() -> None:
    names = {name for scenario in load_all() for name in (scenario.name, scenario.set)}
    page = (ROOT / "docs/development/verdict-benchmark.md").read_text().splitlines()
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
    assert found["harmful: mended in the night, or named by the next evening"] == (1, "of 3", False)
    for name in ("broken, and flagged", "first suspect is guilty", "decisive line is quoted"):
        assert found[f"harmful: {name}"] == (1, "of 3", None)
    assert found["healthy: ever rolled back"] == (1, "of 1", False)
    assert found["healthy: left without updates"] == (0, "of 1", True)
    assert found["not played"] == (1, "of 5", False)
    assert "known, healthy: good mornings" not in found


@pytest.mark.parametrize(
    ("cause", "mail", "is_named"),
    [
        ("The likely update is app 1.1.", "The likely update is\napp 1.1.", True),
        ("The likely update is app 1.1.", "2 updates: app, zlib1g", False),
        ("The likely update is app-docs 1.1.", "The likely update is app-docs 1.1.", False),
        ("It is likely zlib1g 2. It also uses app 1.1.", "It is likely zlib1g 2. It also uses app 1.1.", False),
    ],
)
def test_an_update_is_named_only_if_a_mail_gives_it_as_the_cause(cause: str, mail: str, is_named: bool) -> None:
    assert Trial(HARMFUL, "broken", story={"cause": cause}, mails=[mail]).is_named is is_named


def test_a_mail_on_a_healthy_day_is_false() -> None:
    healthy = Scenario(file=Path("held-out/b.sh"), harmful=False)
    trial = Trial(healthy, "good morning", answer={"outcome": "ok"}, days=100, mails_by_day=2)
    (found,) = [figure for figure in figures([trial]) if figure.name == "healthy: false mails"]
    assert (found.value, found.within, trial.right) == (2, False, False)


def test_the_trials_of_several_runs_add_up_and_the_last_of_a_scenario_counts(tmp_path: Path) -> None:
    first, second = load_all()[:2]
    trials = [Trial(first, "broken"), Trial(first, "lacks updates", lacking=["zlib1g"]), Trial(second, "good morning")]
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
