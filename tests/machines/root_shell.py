"""Scripts of root's on a machine or in its container, for tests that need no terminal."""

import json
from dataclasses import dataclass
from typing import Any

from nanny_ops.lab.systemd_machine import SystemdMachine

#: Seconds for an installation and for an agent's report, on a busy machine.
INSTALL, REPORT = 1500, 420
LOGIN = "cd /root; export HOME=/root PATH=$PATH:/usr/local/sbin:/usr/local/bin"


@dataclass(frozen=True)
class Shell:
    """Root's shell on a machine, behind the command ``enter``, which may lead into a container."""

    machine: SystemdMachine
    enter: tuple[str, ...] = ()

    def __call__(self, script: str) -> str:
        argv = [*self.enter, "sh", "-ec", f"{LOGIN}\n{script}"]
        done = self.machine.run(argv, timeout=INSTALL)
        assert done.exit_code == 0, f"{script}\n{done.stdout.decode()}\n{done.stderr.decode()}"
        return done.stdout.decode()

    def ask(self, command: str) -> Any:
        return json.loads(self(f"nanny-ops {command} --json"))
