"""The field Restarted also lists the services that a package restarted itself."""

from types import SimpleNamespace
from typing import cast

from nanny_ops.machine.procedure.health.asking import coverage
from nanny_ops.machine.procedure.health.sample import Sample
from nanny_ops.machine.procedure.health.unit import Unit
from nanny_ops.protocol.logic import patch_facts
from nanny_ops.protocol.patch_report import PatchReport, Watch


def look(boot: str = "a", **pids: int) -> Sample:
    units = {f"{name}.service": Unit(name=f"{name}.service", pid=pid) for name, pid in pids.items()}
    return cast("Sample", SimpleNamespace(boot=boot, units=units))


def test_only_a_service_with_another_main_process_was_restarted() -> None:
    before, after = look(nginx=10, cron=11, ended=12, oneshot=0), look(nginx=20, cron=11, ended=0, oneshot=0, new=21)
    assert coverage.new_processes(before, after) == ["nginx.service"]
    assert coverage.new_processes(before, look("b", nginx=20)) == []


def test_each_restarted_service_is_listed_once() -> None:
    report = PatchReport(restarted=["ssh.service"], watch=Watch(new_processes=["nginx.service", "ssh.service"]))
    assert patch_facts.of(report, changed=True, rebooted=False)["restarted"] == ["ssh.service", "nginx.service"]
