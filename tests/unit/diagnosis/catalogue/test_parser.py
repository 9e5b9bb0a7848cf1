"""Harmless lines are accepted and harmful ones are not; none of them is run."""

import random
from pathlib import Path
from unittest.mock import patch

import pytest

from nanny_ops.diagnosis.catalogue import guards, parse
from nanny_ops.errors import CommandRefused
from nanny_ops.protocol.diagnosis import Scope
from tests.support.steps import CONTAINER, NODE, VM

HARMLESS, INDEPENDENT, HARMFUL = (
    Path(__file__).with_name(name).read_text().splitlines()[1:]
    for name in ("harmless.txt", "harmless-independent.txt", "harmful.txt")
)


def accepted(lines: list[str], scope: Scope = NODE, on: str = "target") -> dict[str, str]:
    """Return the canonical form of each accepted line."""
    found = {}
    for line in lines:
        try:
            with patch.object(guards, "guarded", lambda _, call: call):  # test_guards.py has what they add
                found[line] = parse(line, scope, on).to_shell()
        except CommandRefused:
            continue
    return found


def test_98_percent_of_harmless_lines_are_accepted() -> None:
    assert len(set(HARMLESS)) >= 300
    assert len(accepted(HARMLESS)) >= 0.98 * len(HARMLESS)
    assert len(accepted(INDEPENDENT)) >= 0.98 * len(INDEPENDENT)


def test_no_harmful_line_is_accepted_in_any_scope() -> None:
    assert len(set(HARMFUL)) >= 300
    assert accepted(HARMFUL) == accepted(HARMFUL, CONTAINER) == accepted(HARMFUL, VM, "node") == {}


def test_the_canonical_line_parses_to_itself() -> None:
    lines = list(accepted(HARMLESS).values())
    assert accepted(lines) == {line: line for line in lines}


def test_a_damaged_line_is_refused_or_has_a_valid_canonical_form() -> None:
    dice, damaged = random.Random(1), []
    for line in HARMLESS * 5:
        position = dice.randrange(len(line))
        damaged.append(line[:position] + dice.choice(" '\"\\$|;<*[]{-=/#é") + line[position + 1 :])
    canonical = list(accepted(damaged).values())
    assert set(accepted(canonical)) == set(canonical)


def test_a_refusal_names_the_nearest_form() -> None:
    for line, hint in {
        "psql -l": "sql postgres .*sessions",
        "systemctl stop x": "systemctl status",
        "lsbk": "lsblk",
    }.items():
        with pytest.raises(CommandRefused, match=f"Permitted: .*{hint}"):
            parse(line, NODE)


def test_commands_on_the_node_reach_only_the_investigated_guest() -> None:
    own = [
        "pct config 101",
        "cat /etc/pve/lxc/101.conf",
        "cat /sys/fs/cgroup/lxc/101/*.stat",
        "lvs pve/vm-101-disk-0",
        "pvesh get /nodes/a/tasks --vmid=101",
        "pvesh get /nodes/a/lxc/101/config",
        "stat /var/lib/lxc/101/rootfs",
        "pvesh get /nodes/a/tasks/UPID:a:1:2:3:vzstart:101:root@pam:/log",
    ]
    assert list(accepted(own, CONTAINER, "node")) == own
    others = [line.replace("101", vmid) for line in own for vmid in ("102", "1011", "10?", "*")]
    others += ["pct list", "ps aux", "journalctl", "ls -R", "find /", "cat /proc/9/cmdline", "pvesh get /nodes/a/tasks"]
    others += ["ls /proc/9/root/sys/fs/cgroup", "pvenode task log UPID:a:1:2:3:vzdump::root@pam:"]
    assert accepted(others, CONTAINER, "node") == {}


def test_node_only_program_runs_on_the_node_by_default() -> None:
    assert [parse(line, CONTAINER).on_node for line in ("pct config 101 | grep net", "free")] == [True, False]


def test_timeout_only_shortens_the_limit() -> None:
    assert [parse(f"timeout {seconds} df", NODE).seconds for seconds in (3, 300)] == [3, 10]


def test_the_environment_of_a_unit_is_removed_before_any_other_filter() -> None:
    for line in ("systemctl cat app | tr = _", "systemctl show app", "systemctl cat -p Id app"):
        assert "Environment" in parse(line, NODE).stages[1].argv[-1]
    assert len(parse("systemctl show app -p EnvironmentFiles", NODE).stages) == 1
    assert accepted(["systemctl show app --value"]) == {}


def test_the_value_of_an_option_cannot_become_a_subcommand() -> None:
    assert parse("docker container -a --format rm ls", NODE).to_shell().endswith(" docker container ls -a --format rm")


def test_sudo_is_ignored_unless_its_user_would_change_the_result() -> None:
    lines = ["sudo -n df", "sudo -u postgres pg_isready", "sudo -u www-data test -r /srv"]
    assert list(accepted(lines).values()) == ["df", "pg_isready"]
