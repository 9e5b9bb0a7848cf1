"""A keeper holds its run to its limits, runs it once, and leaves nothing when it is terminated from outside."""

import os
import signal
from pathlib import Path

from nanny_ops.control.playbooks import process_tree
from nanny_ops.control.playbooks import supervisor as playbook_supervisor
from nanny_ops.control.playbooks.folder import Folder, Order
from nanny_ops.protocol.playbook_run import RunOutcome
from tests.support.waiting import until

PLAY = """
- name: Hang
  hosts: localhost
  connection: local
  gather_facts: false
  tasks:
    - name: Sleep
      ansible.builtin.shell: "echo $$ > {{ where }}.new && mv {{ where }}.new {{ where }} && sleep 874"
"""


def test_lower_priority_ignores_a_permission_error() -> None:
    asked: list[int] = []

    def forbidden(more: int) -> None:
        asked.append(more)
        raise PermissionError(1, "Operation not permitted")

    playbook_supervisor.lower_priority(forbidden)
    assert asked == [5]


def test_run_has_resource_limits_and_ends_with_its_supervisor(tmp_path: Path) -> None:
    play, where = tmp_path / "hang.yml", tmp_path / "where"
    play.write_text(PLAY)
    folder = Folder(tmp_path / "run")
    order = Order(
        run_id=f"run-{os.getpid()}", playbook=str(play), check=False, timeout=600, memory=1024, forks=2,
        ansible_home=str(tmp_path / "ansible"),
    )  # fmt: skip
    folder.prepare(order, {"all": {}}, {"where": str(where)})
    os.environ["NANNY_TEST_SECRET"] = "s3cret"
    try:
        playbook_supervisor.launch(folder)
    finally:
        del os.environ["NANNY_TEST_SECRET"]
    until(where.exists)
    task = Path(f"/proc/{int(where.read_text())}")
    limits = {line[:26].strip(): line[26:].split()[0] for line in (task / "limits").read_text().splitlines()}
    assert limits["Max address space"] == str(1024**3)
    assert limits["Max cpu time"] == "600"
    mine = process_tree.marked(order.run_id)
    for pid in mine:
        assert b"s3cret" not in Path(f"/proc/{pid}/environ").read_bytes()
        assert str(where).encode() not in Path(f"/proc/{pid}/cmdline").read_bytes() or pid == int(task.name)
    assert folder.is_supervised()
    playbook_supervisor.launch(folder)  # the second finds that the run is kept
    [first] = [pid for pid in mine if b"playbooks.supervisor" in Path(f"/proc/{pid}/cmdline").read_bytes()]
    os.kill(first, signal.SIGTERM)
    until(lambda: not folder.is_supervised())
    ending = folder.read_result()
    assert ending is not None
    assert ending.outcome == RunOutcome.UNKNOWN
    assert "terminated from outside" in ending.reason
    until(lambda: not process_tree.marked(order.run_id))
    playbook_supervisor.launch(folder)  # nor does it begin twice
    until(lambda: not process_tree.marked(order.run_id))
    assert folder.read_result() == ending
    assert len(folder.events.read_text().splitlines()) == 2, "a play and a task, once"
