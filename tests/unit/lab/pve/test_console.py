"""A console is a task of the guest, as on a real node."""

import threading

from nanny_ops.lab.pve.state.task import RealisticPace, Tasks
from tests.unit.lab.pve import pretended


def test_a_console_is_a_task_until_somebody_closes_it() -> None:
    asking = pretended.asking()
    api = asking.api
    api.tasks = Tasks(
        lambda: pretended.NOW, RealisticPace(), lambda work: threading.Thread(target=work, daemon=True).start()
    )
    reply = asking.reply("POST", "/nodes/pve1/lxc/101/termproxy")
    assert reply.status == 200
    [task] = api.tasks.of("pve1")
    assert (task.kind, task.vmid, task.exitstatus) == ("vncproxy", "101", "")
    task.interrupted.set()
    assert task.ended.wait(60)
    assert asking.refusal("POST", "/nodes/pve1/lxc/999/vncproxy")[0] == 500
