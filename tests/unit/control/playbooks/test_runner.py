"""What Ansible is given, and what its recap means."""

import shlex
import subprocess
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from nanny_ops.control.playbooks import runner
from nanny_ops.control.playbooks.folder import Order
from nanny_ops.control.playbooks.runner_events import RunRecorder
from nanny_ops.protocol.playbook_run import RunOutcome
from tests.support.processes import TIME_LIMIT
from tests.support.programs import need_program

ORDER = Order(
    run_id="run-1", playbook="/x/facts.yml", check=True, timeout=60, memory=512, forks=2, ssh_key_file="/etc/key"
)


def test_no_secret_of_the_control_plane_is_handed_on() -> None:
    given = runner.environment(ORDER, {"NANNY_SECRET_KEY": "s", "NANNY_DATABASE_URL": "s", "HOME": "/root"})
    assert not [name for name, value in given.items() if value == "s"]
    assert given["HOME"] == "/root"
    assert given["ANSIBLE_PRIVATE_KEY_FILE"] == "/etc/key"
    assert given["ANSIBLE_HOST_KEY_CHECKING"] == "True"
    assert given["ANSIBLE_INJECT_FACT_VARS"] == "False"
    assert "ANSIBLE_VAULT_PASSWORD_FILE" not in given
    assert "ANSIBLE_HOME" not in given


def test_ansible_needs_no_home_that_can_be_written() -> None:
    given = runner.environment(replace(ORDER, ansible_home="/data/playbooks/ansible"), {})
    assert given["ANSIBLE_HOME"] == "/data/playbooks/ansible"
    assert given["ANSIBLE_COLLECTIONS_PATH"].endswith("~/.ansible/collections:/usr/share/ansible/collections")


def account(complete: bool = True, **hosts: dict[str, int]) -> RunRecorder:
    """Make the account of a run with this recap."""
    none = dict.fromkeys(("ok", "changed", "failures", "unreachable", "skipped", "rescued", "ignored"), 0)
    return RunRecorder(
        lambda _event: None, complete=complete, hosts={name: none | told for name, told in hosts.items()}
    )


@pytest.mark.parametrize(
    ("told", "exit_code", "outcome", "reason"),
    [
        (account(a={"ok": 1}), 0, RunOutcome.OK, ""),
        (account(), 0, RunOutcome.NOTHING_TO_DO, "No host matched."),
        (account(a={"ok": 1}, b={"failures": 1}), 2, RunOutcome.PARTIAL, "It failed on b."),
        (account(a={"unreachable": 1}), 4, RunOutcome.UNREACHABLE, "a could not be reached."),
        (
            account(a={"unreachable": 1}, b={"failures": 1}),
            2,
            RunOutcome.PLAY_FAILED,
            "It failed on b and a could not be reached.",
        ),
        (account(complete=False), 1, RunOutcome.PLAY_FAILED, "Ansible ended before its recap: it printed no message."),
        (account(a={"ok": 1}), 250, RunOutcome.PLAY_FAILED, "Ansible ended with 250."),
    ],
)
def test_run_outcome_is_derived_from_the_play_recap(
    told: RunRecorder, exit_code: int, outcome: RunOutcome, reason: str
) -> None:
    found: Any = runner.to_result(told, exit_code)
    assert (found.outcome, found.reason, found.exit_code) == (outcome, reason, exit_code)


def test_ssh_offers_a_teams_key_alone(tmp_path: Path) -> None:
    """As ssh itself understands it: neither the keys nor the agent of the control plane's user."""
    need_program("ssh")
    (tmp_path / ".ssh").mkdir()
    (tmp_path / ".ssh" / "id_rsa").touch()
    lab = runner.environment(replace(ORDER, only_this_key=True), {"SSH_AUTH_SOCK": "/agent"})
    assert "SSH_AUTH_SOCK" not in lab
    told = effective(lab["ANSIBLE_SSH_COMMON_ARGS"])
    assert (told["identitiesonly"], told["identityagent"]) == (["yes"], ["none"])
    own = runner.ssh_options(replace(ORDER, with_user_keys=True, known_hosts_file="/known hosts"), tmp_path)
    told = effective(" ".join(f"-o '{option}'" for option in own))
    assert told["identityfile"] == [str(tmp_path / ".ssh" / "id_rsa")]
    assert told["userknownhostsfile"] == ["/known hosts"]


def effective(arguments: str) -> dict[str, list[str]]:
    """Return the settings with which ssh would connect, given what Ansible splits as a shell does."""
    argv = ["ssh", "-G", "-F", "none", *shlex.split(arguments), "192.0.2.1"]
    said = subprocess.run(argv, check=True, capture_output=True, text=True, timeout=TIME_LIMIT).stdout
    found: dict[str, list[str]] = {}
    for name, _, value in (line.partition(" ") for line in said.splitlines()):
        found.setdefault(name, []).append(value)
    return found
