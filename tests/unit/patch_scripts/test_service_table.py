"""The state and the processes of each service on a machine without systemd."""

from pathlib import Path

import pytest

from tests.unit.patch_scripts.service_system import ServiceSystem

pytestmark = [pytest.mark.process, pytest.mark.safeguard]


def table(machine: ServiceSystem) -> tuple[dict[str, list[str]], dict[str, str]]:
    """Return the fields of each service, and the service of each process."""
    rows = [line.split() for line in machine.shell("script_services").lines]
    return {row[1]: row[2:] for row in rows if row[0] == "service"}, {
        row[1]: row[2] for row in rows if row[0] == "process"
    }


def started(machine: ServiceSystem, name: str, record: str) -> None:
    machine.write(f"run/openrc/started/{name}", "")
    machine.write(f"run/openrc/daemons/{name}/001", record)


def test_marks_of_openrc_give_the_state(tmp_path: Path) -> None:
    machine = ServiceSystem(tmp_path, "openrc")
    for mark in ("starting", "stopping", "failed", "inactive"):
        machine.write(f"run/openrc/{mark}/{mark}", "")
    machine.write("etc/init.d/late", "")
    machine.write("etc/runlevels/boot/late", "")
    machine.write("run/openrc/daemons/late/001", "exec=/usr/bin/late\n")
    states = {"starting": "starting", "stopping": "stopping", "failed": "failed", "inactive": "done", "late": "stopped"}
    assert {name: fields[0] for name, fields in table(machine)[0].items()} == states
    machine.write("run/openrc/softlevel", "boot\n")
    assert table(machine)[0]["late"][0] == "queued"
    machine.write("run/openrc/starting/local", "")
    assert table(machine)[0]["late"][0] == "stopped"


def test_daemon_without_a_pid_file_is_the_oldest_child_of_init_with_its_name_or_cgroup(tmp_path: Path) -> None:
    machine = ServiceSystem(tmp_path, "openrc")
    started(machine, "web", "exec=/usr/bin/httpd\nargv_1=/srv/web.conf\n")
    started(machine, "queue", "exec=/usr/bin/queued\n")
    machine.process("httpd", parent=machine.process("ash").name)
    first, _second = machine.process("httpd").name, machine.process("httpd")
    renamed = machine.process("beam", "/openrc.queue").name
    services, processes = table(machine)
    assert processes == {first: "web", renamed: "queue"}
    assert (services["web"][:2], services["web"][-2:]) == (["running", first], ["/usr/bin/httpd", "/srv/web.conf"])


def test_zombie_is_a_crashed_daemon(tmp_path: Path) -> None:
    machine = ServiceSystem(tmp_path, "openrc")
    started(machine, "web", "exec=/usr/bin/httpd\npidfile=/run/httpd.pid\n")
    process = machine.process("httpd")
    machine.write("run/httpd.pid", process.name)
    assert {name: fields[0] for name, fields in table(machine)[0].items()} == {"web": "running"}
    (process / "stat").write_text((process / "stat").read_text().replace(" S ", " Z "))
    assert table(machine)[0]["web"][0] == "crashed"


def test_pid_file_names_a_service_only_if_its_process_runs_and_is_not_init(tmp_path: Path) -> None:
    machine = ServiceSystem(tmp_path, "sysvinit")
    daemon = machine.init_script("web").name
    worker = machine.process("worker", parent=daemon).name
    nested = machine.process("mysqld").name
    machine.write("run/mysqld/mysqld.pid", nested)
    machine.write("run/init.pid", "1\n")
    machine.write("run/gone.pid", "77\n")
    machine.write("etc/rc2.d/S01web", "")
    services, processes = table(machine)
    assert processes == {daemon: "web", worker: "web", nested: "mysqld"}
    assert {name: fields[4] for name, fields in services.items()} == {"web": "enabled", "mysqld": "-"}


@pytest.mark.parametrize("server", ["ssh", "sshd", "dropbear", "agetty"])
def test_processes_of_a_login_do_not_belong_to_its_server(tmp_path: Path, server: str) -> None:
    machine = ServiceSystem(tmp_path, "sysvinit")
    daemon = machine.init_script(server).name
    machine.process("vim", parent=daemon)
    assert table(machine)[1] == {daemon: server}
