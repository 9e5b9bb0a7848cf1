"""A reboot polls with its token, and starts pvesh only where that fails."""

import pytest

from nanny_ops.machine.jobs.vm_boot import agent_answers
from nanny_ops.machine.proxmox.guest_location import Guest
from nanny_ops.machine.proxmox.polling import PollingApi
from tests.unit.machine.proxmox.recorded import Recorded, refused

VM = Guest("pve1", "qemu", 101)
PING = f"{VM.path}/agent/ping"


@pytest.mark.parametrize(
    ("answer", "by_root"),
    [
        ({}, []),
        (refused(500, "VM 101 qga command 'guest-ping' failed - got timeout"), []),
        (refused(403, "Permission check failed (/vms/101, VM.Monitor)"), [PING]),
        (refused(595, "Connection refused"), [PING]),
    ],
)
def test_root_is_asked_only_if_the_token_gets_no_answer(answer: object, by_root: list[str]) -> None:
    root = Recorded().say(PING, {}, method="POST")
    agent_answers(PollingApi(root, Recorded().say(PING, answer, method="POST")), VM)
    assert root.made("POST") == by_root
