"""A rule concludes nothing from a reading that timed out or was cut, and the answer says that one was lacking."""

import pytest

from tests.diagnosis_faults.replay import CONTAINER, replay

TIMEOUT = {"status": "timeout", "exit_code": 124}
ALL_UNITS = "show --all"
LISTED = """cron.service loaded active running Regular background program processing daemon
postgresql@15-main.service loaded active running PostgreSQL Cluster 15-main
shop.service loaded active running Shop
"""
CLUSTER = "Id=postgresql@15-main.service\nActiveState=active\nSubState=running\nType=forking\nNRestarts=0\n"
SHOP = "Id=shop.service\nActiveState=active\nSubState=running\nType=simple\nUnitFileState=enabled\nNRestarts=40\n"
REFUSED_LOGIN = {
    "^find /var/log": "/var/log/postgresql/postgresql-15-main.log",
    "^tail -c 6000": 'FATAL:  password authentication failed for user "shop"\n',
}
BUSY = {
    ALL_UNITS: TIMEOUT,
    "list-unit-files": "postgresql@.service indirect enabled\nshop.service enabled enabled\n",
    "list-units --all": LISTED,
    "show -p": f"{CLUSTER}\n{SHOP}",
    "^date": "1000 +0000",
    "-u shop.service": "".join(
        f"{at}.0 h systemd[1]: shop.service: Failed with result 'exit-code'.\n" for at in (990, 998)
    ),
}


def test_a_running_server_is_not_called_failed_without_the_table_of_units() -> None:
    diagnosis = replay(CONTAINER, {ALL_UNITS: TIMEOUT, "list-units": TIMEOUT} | REFUSED_LOGIN).diagnosis
    assert diagnosis.causes == []
    assert diagnosis.partial.startswith("Some readings are lacking, so a cause may be missed: systemctl timed out")


def test_only_the_units_in_question_are_asked_for_again() -> None:
    played = replay(CONTAINER, BUSY | REFUSED_LOGIN, question="The shop is down")
    again = [
        (step, one.command)
        for step, asked in enumerate(played.steps)
        for one in asked.commands
        if "show -p" in one.command
    ]
    assert [(step, command.partition("--all ")[2]) for step, command in again] == [
        (1, "shop.service 'postgresql@*.service'")
    ]
    assert played.causes == ["service-restart-loop"]
    assert "systemctl timed out" not in played.diagnosis.partial


@pytest.mark.parametrize(
    "lost", [{}, {"show -p": TIMEOUT}, {"list-units": TIMEOUT}], ids=["none", "properties", "states"]
)
def test_a_restart_loop_is_failing_while_it_is_active(lost: dict[str, object]) -> None:
    rows = replay(
        CONTAINER, lost | {key: BUSY[key] for key in BUSY if key not in lost}, question="The shop is down"
    ).rows("followed_service")
    assert [row["failing"] for row in rows if row["unit"] == "shop.service"] == [True]


def test_a_program_that_holds_its_log_open_runs_whatever_its_name() -> None:
    held = "/proc/7/fd:\nl-wx------ 1 root root 64 Jan 1 00:00 3 -> /var/log/shop.log\n".replace("/7/", "/1/")
    assert replay("program-failed").causes == ["program-failed"]
    for listing in (held, TIMEOUT):
        assert "program-failed" not in replay("program-failed", {"log.err.out": listing}).causes


def test_a_mount_hangs_only_if_it_is_silent_twice() -> None:
    assert replay("mount-hung", {"stat -f .*/mnt/nas": [TIMEOUT, "4096 100 50 50 100 50"]}).causes == []
    assert replay("mount-hung").diagnosis.partial == ""


def test_a_port_is_not_closed_because_the_list_of_sockets_was_cut() -> None:
    question = "Nothing answers on port 8123"
    assert replay(CONTAINER, question=question).causes == ["port-closed"]
    assert replay(CONTAINER, {"' 0A '": {"truncated": True}}, question=question).causes == []


def test_dpkg_is_not_called_interrupted_while_it_may_run() -> None:
    assert replay("dpkg-interrupted", {"cmdline": TIMEOUT}).causes == []


def test_a_guest_that_runs_no_command_is_explained_completely_from_its_node() -> None:
    played = replay("process-limit-reached")
    assert (played.causes, played.diagnosis.partial) == (["process-limit-reached"], "")
