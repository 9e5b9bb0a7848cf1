"""Patching real containers with the shipped apt script, beside a loop of ``apt-get update && apt-get -y dist-upgrade``.

Needs root, LXC, iproute2 and Debian's package index on this machine (``apt-get update``). Each container is a
Debian 13 with the stock settings of apt and dpkg. It gets that index, which it does not have yet, and four upgrades,
from three signed suites on its own loopback address.

The loop takes one container after the other; the product's supervisors run in this process, as many at once as a node
allows by default. CPU is that of this process and of all that it starts, also in the containers, without the web
servers. The lab's ``pct`` is nearly free, unlike a genuine one.
Other work on the machine makes wall times meaningless, and CPU times somewhat larger.
"""

import argparse
import hashlib
import lzma
import os
import re
import resource
import shutil
import tempfile
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path

from benchmarks._figures import Figure, show
from nanny_ops.control.orders.capacity import Bounds
from nanny_ops.lab.fleet import LabPlan
from nanny_ops.lab.guests import demo_guest
from nanny_ops.lab.guests.lxc import Container
from nanny_ops.lab.images.apt_repository import OFFERED, SUITES
from nanny_ops.lab.images.image import must
from nanny_ops.lab.lab import Lab
from nanny_ops.machine.interface.plan import Plan
from nanny_ops.machine.interface.verbs import ScriptJob
from nanny_ops.machine.jobs import job
from nanny_ops.machine.launch import job_store
from nanny_ops.machine.run import run
from nanny_ops.machine.supervisor import Supervisor
from nanny_ops.machine.targets.target import STANDARD_PATH
from nanny_ops.patch_scripts.assembled import assembled
from tests.support.machines.images import IMAGES
from tests.support.signed_repository import Signer, served

#: The most CPU of a dry run and of a check with nothing new, in that of the loop.
DRY_RUN, NOTHING_NEW = 1.2, 0.3
#: Packages from which an index has Debian's size, and seconds for one container.
LARGE, LONG = 50_000, 600
LOOP = f"export PATH={STANDARD_PATH} DEBIAN_FRONTEND=noninteractive; apt-get update && apt-get -y dist-upgrade"
COUNTING = '#!/bin/sh\necho >>{calls}\nexec {program} "$@"\n'
APT = ("apt", "apt-get", "apt-cache", "apt-mark")


@dataclass(frozen=True)
class Cost:
    """Seconds for all containers; the rest for each."""

    wall: float
    cpu: float
    apt: float
    pct: float
    megabytes: float


def debian_index(image: Path) -> list[bytes]:
    """Return the records of this machine's largest index, without the packages of an image, which stay as they are."""
    words = ["apt-get", "indextargets", "--format", "$(FILENAME)", "Identifier: Packages"]
    files = [Path(name) for name in run(words, timeout=LONG).stdout.decode().split()]
    largest = max(files, key=lambda file: file.stat().st_size, default=Path(os.devnull))
    text = run(["/usr/lib/apt/apt-helper", "cat-file", str(largest)], timeout=LONG, cap=1 << 28).stdout
    installed = set(re.findall(rb"^Package: .*", (image / "var/lib/dpkg/status").read_bytes(), re.MULTILINE))
    records = [record for record in text.split(b"\n\n") if record and record.partition(b"\n")[0] not in installed]
    if len(records) < LARGE:
        raise SystemExit("This machine has no package index of Debian's size; run 'apt-get update' first.")
    return records


def publish(folder: Path, image: Path, records: list[bytes], signer: Signer) -> None:
    """Write the lab's repository with a third suite, which has these records, and sign all three."""
    shutil.copytree(demo_guest.repository_in(image), folder)
    architecture = run(["dpkg", "--print-architecture"], timeout=LONG).stdout.decode().strip()
    name, plain = f"main/binary-{architecture}/Packages", b"\n\n".join(records) + b"\n"
    packed, suite = lzma.compress(plain, preset=1), folder / "dists/large"
    (suite / name).parent.mkdir(parents=True)
    (suite / f"{name}.xz").write_bytes(packed)
    sums = "".join(
        f" {hashlib.sha256(content).hexdigest()} {len(content)} {name}{ending}\n"
        for content, ending in ((plain, ""), (packed, ".xz"))
    )
    head = (folder / "dists/stable/Release").read_text().partition("SHA256:")[0]
    (suite / "Release").write_text(f"{head.replace('Suite: stable', 'Suite: large')}SHA256:\n{sums}")
    for release in folder.glob("dists/*/Release"):
        signer.sign(release)


@dataclass
class Node:
    """A node with real containers, and a repository for them."""

    lab: Lab
    image: Path
    place: Path
    keyring: bytes

    def __post_init__(self) -> None:
        """Put a ``pct`` that counts before the lab's."""
        self.vmids = self.lab.real_vmids()
        self.environ = {"PATH": f"{self.place}:{os.environ['PATH']}"}
        _count(self.place / "pct", self.lab.nodes[0].bin_dir / "pct", self.place / "calls")

    def container(self, vmid: int) -> Container:
        """Return a container by its id."""
        return self.lab.power.container(vmid)

    @contextmanager
    def anew(self) -> Iterator[None]:
        """Make the containers anew, each with a web server in its network."""
        with ExitStack() as stack:
            for vmid in self.vmids:
                container = self.container(vmid)
                container.destroy()
                container.create(self.image, f"guest-{vmid}")
                container.start()
                must(["nsenter", f"--net=/proc/{container.pid()}/ns/net", "ip", "link", "set", "lo", "up"], LONG)
                url = stack.enter_context(served(self.place / "repository", self.place / "log", container.pid()))
                lines = [
                    f"deb [signed-by=/usr/share/keyrings/lab.gpg] {url} {suite} main\n" for suite in (*SUITES, "large")
                ]
                (container.rootfs / "etc/apt/sources.list.d/nanny-demo.list").write_text("".join(lines))
                (container.rootfs / "usr/share/keyrings/lab.gpg").write_bytes(self.keyring)
                for program in APT:
                    _count(container.rootfs / "usr/local/bin" / program, Path("/usr/bin", program), Path("/root/calls"))
            yield

    def loop(self) -> None:
        """Upgrade one container after the other."""
        for vmid in self.vmids:
            done = run(["pct", "exec", str(vmid), "--", "sh", "-c", LOOP], timeout=LONG, env=self.environ)
            assert (done.exit_code, done.stdout.count(b"Setting up ")) == (0, len(OFFERED)), done.stderr

    def patch(self, *, dry_run: bool) -> None:
        """Run a job in each container, with the options of an order that has none of its own."""
        with ThreadPoolExecutor(Bounds().node) as workers:
            list(workers.map(lambda vmid: self._job(vmid, dry_run), self.vmids))

    def _job(self, vmid: int, dry_run: bool) -> None:
        script, jobs = assembled("apt.sh"), self.place / "jobs"
        order = ScriptJob(
            job_id=f"bench-{os.urandom(4).hex()}",
            vmid=vmid,
            script=script,
            sha256=hashlib.sha256(script).hexdigest(),
            argv=[*["--dry-run"] * dry_run, "--inventory=none"],
            timeout_seconds=LONG,
            dry_run=dry_run,
            output_cap=1 << 20,
            plan=None if dry_run else Plan(),
        )
        job.start(jobs, order, launch=lambda *_: None)
        with job_store.supervised(jobs / order.job_id):
            Supervisor(jobs / order.job_id, self.environ, job_store.seal(order)).supervise()
        result = job.get_state(jobs, order.job_id).result
        assert result is not None
        assert (result.outcome, len(result.packages)) == ("ok", len(OFFERED)), result.reason

    def measure(self, work: Callable[[], None]) -> Cost:
        """Return what some work costs."""
        before = self._counters()
        work()
        wall, cpu, *others = (after - earlier for after, earlier in zip(self._counters(), before, strict=True))
        return Cost(wall, cpu, *(count / len(self.vmids) for count in others))

    def _counters(self) -> tuple[float, ...]:
        usages = [resource.getrusage(who) for who in (resource.RUSAGE_SELF, resource.RUSAGE_CHILDREN)]
        containers = [self.container(vmid) for vmid in self.vmids]
        devices = [Path(f"/proc/{container.pid()}/net/dev").read_text() for container in containers]
        return (
            time.monotonic(),
            sum(usage.ru_utime + usage.ru_stime for usage in usages),
            sum(_calls(container.rootfs / "root/calls") for container in containers),
            _calls(self.place / "calls"),
            sum(int(text.partition("lo:")[2].split()[0]) for text in devices) / 1e6,
        )


def _count(path: Path, program: Path, calls: Path) -> None:
    path.write_text(COUNTING.format(calls=calls, program=program))
    path.chmod(0o755)


def _calls(file: Path) -> int:
    return file.stat().st_size if file.exists() else 0


def compare(node: Node) -> list[Figure]:
    """Measure the loop and each kind of job."""
    with node.anew():
        loop = node.measure(node.loop)
    with node.anew():
        dry_run = node.measure(lambda: node.patch(dry_run=True))
        again = node.measure(lambda: node.patch(dry_run=True))
        kept = sum(file.lstat().st_size for file in (node.container(node.vmids[0]).rootfs / "var/tmp").rglob("*"))
        after = node.measure(lambda: node.patch(dry_run=False))
    with node.anew():
        alone = node.measure(lambda: node.patch(dry_run=False))
    figures = [Figure("kept by a dry run", kept / 1e6, "MB each")]
    for name, cost, most in (
        ("loop", loop, None),
        ("dry run", dry_run, DRY_RUN),
        ("nothing new", again, NOTHING_NEW),
        ("apply after a dry run", after, None),
        ("apply alone", alone, None),
    ):
        figures += [
            Figure(f"{name}: wall", cost.wall, "s"),
            Figure(f"{name}: CPU", cost.cpu, "s"),
            Figure(f"{name}: CPU", cost.cpu / loop.cpu, "loops", most),
            Figure(f"{name}: apt", cost.apt, "runs each"),
            Figure(f"{name}: pct exec", cost.pct, "calls each"),
            Figure(f"{name}: downloaded", cost.megabytes, "MB each"),
        ]
    return figures


def main() -> int:
    """Measure and print."""
    parser = argparse.ArgumentParser(prog="./run bench plain-loop", description=__doc__)
    parser.add_argument("--json", action="store_true", help="print JSON")
    parser.add_argument("--containers", type=int, metavar="N", default=7, help="how many, by default 7")
    arguments = parser.parse_args()
    plan = LabPlan(nodes=1, guests=2 * arguments.containers, real=arguments.containers)  # a third are no containers
    with tempfile.TemporaryDirectory(prefix="nanny-bench-") as name, Lab(plan, Path(name) / "lab") as lab:
        image, signer = IMAGES["machine-13-demo"](lab.cache), Signer()
        records = debian_index(image)
        publish(Path(name) / "repository", image, records, signer)
        node = Node(lab, image, Path(name), signer.keyring())
        figures = [Figure("containers", len(node.vmids), ""), Figure("index", len(records), "packages"), *compare(node)]
    return show(figures, arguments.json)


if __name__ == "__main__":
    raise SystemExit(main())
