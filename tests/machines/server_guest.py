"""A container with Debian's own servers, at which the health check takes single looks."""

import os
import uuid
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from types import SimpleNamespace

from benchmarks._verdicts import server_image
from nanny_ops.lab.guests.lxc import Container
from nanny_ops.lab.images.image import cache_dir
from nanny_ops.machine.procedure import target_query
from nanny_ops.machine.procedure.health import difference, sample
from nanny_ops.machine.procedure.health.asking import caller
from nanny_ops.machine.procedure.health.sample import Sample
from nanny_ops.machine.procedure.health.sample_history import Course
from nanny_ops.machine.run import ProcessResult, run
from nanny_ops.machine.targets.target import MAX_ARGUMENTS
from tests.support.containers import need_real_containers

PATH = "/usr/sbin:/usr/bin:/sbin:/bin"
#: Seconds for a script in the guest, on a busy machine.
DEADLINE = 500
#: The functions with which the benchmark sets up and uses each server.
FUNCTIONS = "".join(Path(server_image.__file__).with_name(name).read_text() for name in ("guest.sh", "servers.sh"))


@dataclass(frozen=True)
class ServerGuest:
    """The container, as a target; ``tools`` is a folder whose programs come first."""

    max_arguments = MAX_ARGUMENTS
    container: Container
    tools: str = "/usr/sbin"

    def command(self, argv: Sequence[str], seconds: float) -> ProcessResult:
        attach = ["lxc-attach", "-P", str(self.container.path), "-n", self.container.name, "--clear-env", "--"]
        return run([*attach, "env", f"PATH={self.tools}:{PATH}", *argv], timeout=seconds + DEADLINE, cap=1 << 20)

    def sh(self, script: str) -> str:
        """Run a script that must succeed, and return its output."""
        done = self.command(["/bin/bash", "-c", f"address=127.0.0.1\n{FUNCTIONS}\n{script}"], 0)
        assert done.exit_code == 0, (script, done.stdout[-2000:], done.stderr[-2000:])
        return done.stdout.decode().strip()

    def context(self, kind: str = "lxc") -> SimpleNamespace:
        """Return as much of a job's context as the questions need; as ``qemu`` its own Python asks."""
        pve = SimpleNamespace(status=lambda: {"pid": self.container.pid()})
        return SimpleNamespace(job=SimpleNamespace(vmid=100, guest=kind), target=self, pve=pve)

    def read(self, before: Sample | None = None) -> Sample:
        """Return a look without the answers on ports."""
        return sample.parse(target_query.run_queries(self, sample.queries(before)))

    def baseline(self, kind: str = "lxc") -> Course:
        """Return the course of a watch that begins now."""
        seen = self.read()
        return Course(replace(seen, answers=caller.first(self.context(kind), seen)))

    def findings(self, course: Course) -> dict[str, str]:
        """Take a further look, and return the weight of each finding by its text."""
        seen = self.read(course.before)
        seen = replace(seen, answers=caller.again(self.context(), course, seen))
        course.add(seen, seen.time)
        return {one.change.text: one.weight for one in difference.find(course, seen, ())}


@contextmanager
def server_guest(
    folder: Path, setup: str, image: Callable[[Path], Path] = server_image.server_image
) -> Iterator[ServerGuest]:
    """Boot the container, whose only interface is loopback, and set up its servers."""
    need_real_containers()
    container = Container(f"servers-{uuid.uuid4().hex[:8]}", folder)
    container.create(image(cache_dir(dict(os.environ))), "guest", systemd=True)
    try:
        (container.rootfs / "etc/machine-id").write_text(uuid.uuid4().hex + "\n")
        container.start()
        guest = ServerGuest(container)
        guest.sh(f"within 180 booted\n{setup}")
        yield guest
    finally:
        container.destroy()
