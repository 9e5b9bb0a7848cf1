"""When an updater is not started, and which packages it may not change."""

from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from nanny_ops.machine.procedure.updaters import results
from nanny_ops.machine.run import ProcessResult, run_to_files
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.updater import UpdaterPlan
from tests.unit.machine.procedure.updaters.test_step import PLAN, Night, whys

pytestmark = pytest.mark.safeguard


@pytest.fixture
def night(tmp_path: Path) -> Night:
    return Night(tmp_path)


def test_a_guest_without_a_snapshot_is_left_unless_that_is_accepted(tmp_path: Path) -> None:
    night = Night(tmp_path, replace(PLAN, protect="none"))
    night.own("a", "touch a")
    night.own("b", "touch b")
    night.job = {"updaters": UpdaterPlan(run=True, accepted=["b"])}
    report = night.run()[1]
    assert whys(report) == {"a": "no_snapshot", "b": "unproven"}
    assert "--accept-outside-data a" in report.updater_results[0].reason
    assert not (night.root / "a").exists()


def test_no_updater_starts_without_a_health_check(tmp_path: Path) -> None:
    night = Night(tmp_path, replace(PLAN, probes=[]))
    night.application("good")
    result, report = night.run()
    assert whys(report) == {"notes": "unchecked"}
    assert result.outcome is Outcome.NOTHING_TO_DO


def test_an_updater_is_not_started_if_the_owners_program_says_that_it_is_current(night: Night) -> None:
    night.own("pihole", "touch ran")
    night.own("pihole.version", "echo v6.1; echo 6.1")
    assert whys(night.run()[1]) == {"pihole": "current"}
    assert not (night.root / "ran").exists()


@pytest.mark.parametrize(("argv", "outcome"), [([], Outcome.OK), (["--exclude=v*"], Outcome.ROLLED_BACK)])
def test_changed_packages_are_reported_and_held_ones_roll_back(night: Night, argv: list[str], outcome: Outcome) -> None:
    night.own("wiki", "sed -i s/1/2/ packages")
    night.job["argv"] = argv
    assert night.run()[0].outcome is outcome
    assert [(one.name, one.version) for one in results.with_packages(night.context, [])] == [("vim", "2")]


def test_autoremove_is_told_to_keep_held_packages(night: Night) -> None:
    night.write("bin/apt-config", "#!/bin/sh\n")
    night.own("wiki", 'grep NeverAutoRemove "$APT_CONFIG" >calls')
    night.job["argv"] = ["--exclude=vim"]
    night.run()
    assert (night.root / "calls").read_text() == 'APT::NeverAutoRemove:: "^vim$";\n'


def test_apk_is_told_to_ignore_held_packages(night: Night) -> None:
    night.write("bin/apk", '#!/bin/sh\necho "$*" >>calls\n')
    night.own("wiki", "apk -U upgrade; apk add jq")
    night.job["argv"] = ["--exclude=vim"]
    night.run()
    assert (night.root / "calls").read_text() == "-U upgrade --ignore vim\nadd jq\n"


def test_dpkg_does_not_install_the_file_of_a_held_package(night: Night) -> None:
    night.write("bin/dpkg-deb", '#!/bin/sh\ncase $3 in *.deb) echo "${3%.deb}" ;; *) exit 2 ;; esac\n')
    night.write("bin/dpkg", '#!/bin/sh\necho "$*" >>calls\n')
    night.own("wiki", "dpkg -i jq.deb && dpkg -i vim.deb")
    night.job["argv"] = ["--exclude=vim"]
    assert whys(night.run()[1]) == {"wiki": "failed"}
    assert (night.root / "calls").read_text() == "-i jq.deb\n"


def test_a_dry_run_lists_updaters_and_runs_none(night: Night) -> None:
    application = night.application("good")
    night.play.dry_run = True
    _, report = night.run()
    assert [one.name for one in report.updaters or ()] == ["notes"]
    assert application.version() == "1.0.0"


def test_a_backup_is_no_way_back_for_an_updater(tmp_path: Path) -> None:
    night = Night(tmp_path, replace(PLAN, protect="require-backup", backup_storage="store"))
    night.own("a", "touch ran")
    assert whys(night.run()[1]) == {"a": "no_snapshot"}


def test_an_updater_that_others_may_write_is_not_started(night: Night) -> None:
    night.own("a", "touch ran").chmod(0o777)
    assert whys(night.run()[1]) == {"a": "unfit"}


@pytest.mark.parametrize(
    ("seconds", "is_cancelled", "why"),
    [
        (0, False, "unproven"),
        (59, False, "not_reached"),
        (0, True, "not_reached"),
    ],
)
def test_the_next_updater_is_not_started_late_or_after_a_cancel(
    night: Night, seconds: int, is_cancelled: bool, why: str
) -> None:
    def start(argv: list[str], **more: Any) -> ProcessResult:
        done = run_to_files(argv, **more)
        night.play.time.sleep(seconds)
        if is_cancelled:
            (night.play.job_dir / "cancel").touch()
        return done

    night.start = start
    night.own("a", "true")
    night.own("a.version", "echo 1; echo 2")
    night.own("b", "true")
    assert whys(night.run()[1])["b"] == why


def test_no_updater_follows_one_that_is_half_done(night: Night) -> None:
    night.application("build_fails")
    night.own("wiki", "true")
    assert whys(night.run()[1]) == {"notes": "failed", "wiki": "not_reached"}
