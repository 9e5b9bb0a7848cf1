"""Guards in a real shell, around programs that print what Proxmox VE 9.2 and systemd do."""

import json
import os
from pathlib import Path

import pytest

from nanny_ops.control.investigations.step import limit_results
from nanny_ops.diagnosis.catalogue import guards, parse
from nanny_ops.machine.investigation.command_batch import Batch
from nanny_ops.machine.run import run
from nanny_ops.protocol.diagnosis import CommandResult, StepResults
from tests.diagnosis_faults.replay import check_permitted
from tests.support.steps import NODE

pytestmark = pytest.mark.process
ENVIRONMENT = 'DB_URL=hunter2 "x"\0PIN=hunter3'
#: What each way to read a container's configuration prints.
OUTPUTS = {
    "pct config 101": f"env: {ENVIRONMENT}\nmemory: 512\nlxc.environment: A=hunter4\n",
    "pct pending 101": f"cur env: {ENVIRONMENT}\nnew env: A=hunter4\ncur memory: 512\n",
    "pvesh get /nodes/a/lxc/101/config": json.dumps(
        {"env": ENVIRONMENT, "lxc": [["lxc.environment", "A=hunter4"]], "memory": 512}, separators=(",", ":")
    ),
    "pvesh get /nodes/a/lxc/101/pending --output-format yaml": json.dumps(
        [{"key": "env", "pending": "A=hunter4", "value": ENVIRONMENT}, {"key": "memory", "value": 512}]
    ),
    "pvesh get /nodes/a/subscription": '{"key":"pve2c-0123456789","sockets":512}',
}


def result(line: str, directory: Path, **programs: str) -> CommandResult:
    for name, script in programs.items():
        (directory / name).write_text(f"#!/bin/sh\n{script}\n")
        (directory / name).chmod(0o755)
    batch = Batch([parse(line, NODE)])
    return batch.results(run(batch.argv(f"{directory}:{os.defpath}", 60), timeout=70).stdout, "absent")[0]


def test_no_filter_sees_the_environment_of_a_container(tmp_path: Path) -> None:
    for line, output in OUTPUTS.items():
        (tmp_path / "output").write_text(output)
        pvesh = f'case "$*" in *yaml*) ;; *"--output-format json") cat {tmp_path}/output ;; esac'
        text = result(f"{line} | tr a-z A-Z", tmp_path, pct=f"cat {tmp_path}/output", pvesh=pvesh).output
        assert "512" in text, line
        assert "HUNTER" not in text, line
        assert "0123456789" not in text, line
        assert line.startswith("pct") or json.loads(text)
        check_permitted(line, NODE, "target")


def test_a_guarded_program_keeps_its_error(tmp_path: Path) -> None:
    failed = result("pct config 999", tmp_path, pct="echo 'does not exist' >&2; exit 2")
    assert (failed.exit_code, failed.output.strip()) == (2, "does not exist")


def test_the_control_plane_hides_the_environment_that_an_earlier_agent_sends() -> None:
    outputs = OUTPUTS | {"cat /etc/pve/lxc/101.conf": "lxc.environment.runtime: A=hunter2\nmemory: 512\n"}
    sent = StepResults(command_results=[CommandResult(id="", command=c, output=text) for c, text in outputs.items()])
    for kept in limit_results(sent, 10_000).command_results:
        assert "512" in kept.output, kept.command
        assert "hunter" not in kept.output, kept.command


def test_a_link_to_a_device_is_not_opened(tmp_path: Path) -> None:
    (tmp_path / "link").symlink_to("/dev/null")
    lines = [f"df {tmp_path}/link", f"lsattr {tmp_path}/*", f"df {tmp_path}"]
    assert [result(line, tmp_path).status for line in lines] == ["refused", "refused", "exited"]


def test_docker_is_not_called_while_only_its_socket_is_active(tmp_path: Path) -> None:
    for active, called in (("*.socket", False), ("*", True), ("none", True)):
        systemctl = f"case $3 in {active}) ;; *) exit 3 ;; esac"
        output = result("docker ps", tmp_path, docker="echo called", systemctl=systemctl).output
        assert ("called" in output) == called, active
        assert ("could start it" in output) == (not called), active
    check_permitted("docker ps", NODE, "target")


def test_listing_a_table_of_iptables_does_not_load_it(tmp_path: Path) -> None:
    for variant, called in (("legacy", False), ("nf_tables", True)):
        iptables = f'[ "$1" = -V ] && echo "iptables v1.8.9 ({variant})" || echo called'
        grep = 'case "$*" in *_tables_names) exit 1 ;; esac; exec /bin/grep "$@"'  # whatever this machine has loaded
        assert ("called" in result("iptables -t nat -nL", tmp_path, iptables=iptables, grep=grep).output) == called


def test_a_query_finds_the_client_of_mariadb_11(tmp_path: Path) -> None:
    assert "innodb_trx" in result("sql mysql transactions", tmp_path, mariadb='echo "$@"', systemctl="exit 3").output


def test_only_a_page_that_has_failed_is_requested(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(guards, "_ACCESS_LOGS", f"{tmp_path}/*access*log {tmp_path}/none/*log")
    requests = [
        '"GET /cart.php HTTP/1.1" 502 157 "-" "-"',
        '"GET /admin HTTP/1.1" 403 1 "-" "-"',
        '"GET /export HTTP/1.1" 200 1 "-" "-"',
        '"POST /order HTTP/1.1" 500 1 "-" "-"',
        '"GET /x HTTP/1.1" 404 1 "-" "\\"GET /forged HTTP/1.1" 500 1"',
    ]
    (tmp_path / "access.log").write_text("".join(f"::1 - - [01/Jan/2026:00:00:00 +0000] {one}\n" for one in requests))
    paths = ["/", "/health", "/cart.php", "/cartxphp", "/cart", "/admin", "/export", "/order", "/forged"]
    said = {path: result(f"curl -H 'Host: shop' localhost{path}", tmp_path, curl="echo sent").output for path in paths}
    assert [path for path in paths if said[path] == "sent\n"] == paths[:3]
    assert "status of 5xx" in said["/admin"]
