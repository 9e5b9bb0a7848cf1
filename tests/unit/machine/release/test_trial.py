"""The trial of a configuration, on lines that its scripts printed with the real programs of Debian 12 and 13."""

from collections.abc import Sequence
from pathlib import Path
from urllib.parse import quote_plus

import pytest

from nanny_ops.cli.operator.patching import readiness_view
from nanny_ops.errors import MachineError
from nanny_ops.machine.procedure import target_query
from nanny_ops.machine.release import shell, trial, trixie
from nanny_ops.machine.release.facts import Facts
from nanny_ops.machine.release.shell import Rows
from nanny_ops.machine.release.simulation import Simulation
from nanny_ops.machine.targets.target import Host
from nanny_ops.protocol.readiness import ReadinessReport, ServiceTrial
from nanny_ops.protocol.release_upgrade import REPAIRS

PLANNED = Simulation({}, {}, {}, {"install": ["base-files"]})
FACTS = Facts({"testable": ["named", "nginx"], "service": ["cron", "named", "shop", "systemd-journald"]})


def recorded() -> Rows:
    rows: Rows = {}
    for line in Path(__file__).with_name("recorded_trial.txt").read_text().splitlines():
        name, _, value = line.partition("\t")
        rows.setdefault(name, []).append(value)
    return rows


@pytest.mark.parametrize(
    ("service", "result", "words"),
    [
        ("named", "failed", "/etc/bind/named.conf.local:9: option 'auto-dnssec' no longer exists"),
        ("kea-dhcp4-server", "failed", "missing parameter 'id' (/etc/kea/kea-dhcp4.conf:1:27)"),
        ("ssh", "failed", "old.conf line 1: Bad key types '+ssh-dss'."),
        ("apache2", "passed", ""),
        ("postfix", "passed", ""),
        ("unbound", "not_checked", "fails with the present version too"),
        ("squid", "not_checked", "do not have /usr/sbin/squid"),
        ("exim4", "not_checked", "gave no answer"),
    ],
)
def test_a_trial_fails_only_if_the_new_program_rejects_what_the_old_accepts(
    service: str, result: str, words: str
) -> None:
    judged = trial.judge(service, recorded())
    assert judged.result == result, judged
    assert words in judged.detail, judged
    assert [check.level for check in trial.checks([judged])] == (["blocker"] if result == "failed" else [])


@pytest.mark.parametrize(
    "ending",
    [
        "124",
        "139",
        "127\tnginx: error while loading shared libraries: libssl.so.3: cannot open shared object file",
        '1\tnginx: [emerg] open() "/srv/access.log" failed (28: No space left on device)',
    ],
)
def test_a_new_program_that_could_not_run_has_neither_passed_nor_failed(ending: str) -> None:
    rows = {"old": ["nginx\tnginx -t\t0"], "new": [f"nginx\tnginx -t\t{ending}"]}
    assert trial.judge("nginx", rows).result == "not_checked"


def test_a_password_that_a_program_quotes_is_masked() -> None:
    rows = {
        "old": ["dovecot\tdoveconf\t0"],
        "new": ["dovecot\tdoveconf\t89\tFatal: line 3: connect = password=hunter22"],
    }
    detail = trial.judge("dovecot", rows).detail
    assert "line 3" in detail
    assert "hunter22" not in detail


def test_dovecot_has_one_check_whose_level_follows_from_its_trial() -> None:
    def checks(*trials: ServiceTrial) -> list[tuple[str, str, bool]]:
        own = trixie.checks(Facts({"package": ["ii \tdovecot-core"]}), (), (), boots=False, trials=trials)
        return [(check.name, check.level, "doveconf: Fatal" in check.text) for check in (*own, *trial.checks(trials))]

    assert checks(trial.judge("dovecot", recorded())) == [("dovecot", "blocker", True)]
    assert checks(ServiceTrial(service="dovecot", result="not_checked")) == [("dovecot", "blocker", False)]
    assert checks(ServiceTrial(service="dovecot", result="passed")) == [("dovecot", "attention", False)]


def test_the_remedy_names_the_repairs_and_the_override() -> None:
    (check,) = trial.checks([trial.judge("named", recorded())])
    assert all(words in check.remedy for words in (REPAIRS, "--override configuration", "--wait-for-repair"))


@pytest.mark.parametrize(
    ("simulation", "seconds", "reason"),
    [
        (PLANNED, 1000, "It needs 400 MiB."),
        (PLANNED, 200, "The check had no time left."),
        (Simulation({}, {}, {}, {}), 1000, "apt has no plan for the upgrade."),
    ],
)
def test_a_trial_that_cannot_be_made_is_told_and_refuses_nothing(
    monkeypatch: pytest.MonkeyPatch, simulation: Simulation, seconds: int, reason: str
) -> None:
    def give_up(*_words: object, **_options: object) -> Rows:
        raise MachineError("It needs 400 MiB.")

    monkeypatch.setattr(trial, "run_script", give_up)
    trials = trial.run(Host("/usr/bin"), FACTS, simulation, seconds)
    report = ReadinessReport(state="ready", distribution="debian", next_release="13", upgradable=True, trials=trials)
    assert list(trial.checks(trials)) == []
    assert report.describe() == (
        "There is no known obstacle to Debian 13. "
        "Not checked: the configuration of named, nginx, shop; whether its applications work there."
    )
    shown = " ".join(line.strip() for line in readiness_view.lines(report))
    assert f"named, nginx. {reason} The configuration of shop. No test is known for it." in shown
    assert "--rehearse" in shown


def test_the_scripts_of_a_trial_fit_into_one_call_of_the_guest_agent(monkeypatch: pytest.MonkeyPatch) -> None:
    """Its API accepts 64 KiB after encoding; a third is left for the edits of the sources."""
    sizes: list[int] = []

    def measure(_target: object, parts: Sequence[Path], *arguments: str, **_options: object) -> Rows:
        sizes.append(len(quote_plus(" ".join([target_query.SCRIPT, shell.text_of(parts), *arguments]))))
        return {}

    monkeypatch.setattr(trial, "run_script", measure)
    trial.run(Host("/usr/bin"), FACTS, PLANNED, 1000)
    assert 0 < sizes[0] < 42 * 1024
