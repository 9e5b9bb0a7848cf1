"""The programs of a simulated node that jobs start: ``pct``, ``pvesh``, and the client for a script in a VM."""

import json
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, BinaryIO

from nanny_ops.errors import MachineError, ProxmoxError
from nanny_ops.lab.pve.endpoint import snapshot
from nanny_ops.machine import qemu_client
from nanny_ops.machine.jobs import qemu
from nanny_ops.machine.procedure import network_probe
from nanny_ops.machine.procedure.network_probe import Checked, NetworkCheck
from nanny_ops.machine.run import ProcessResult
from nanny_ops.machine.targets import container_scripts
from nanny_ops.machine.targets.vm_exec import VmExec
from tests.fakes.night import application, health
from tests.fakes.night.cluster import Client, NightCluster
from tests.fakes.night.guest import Run
from tests.fakes.night.shell import Shell, bare, done

#: Seconds that one call of pct or pvesh takes, and between two looks at a script.
CALL, LOOK = 0.8, 5.0
_REFUSED = "Connection refused."
_METHODS = {"get": "GET", "create": "POST", "set": "PUT", "delete": "DELETE"}


class _Ended(Exception):
    """The client of a script was terminated."""


@dataclass
class NodePrograms:
    """Stands in for ``machine/run.py`` on one node."""

    cluster: NightCluster
    node: str

    def run(self, argv: Sequence[str], *, stdin: bytes | None = None, **_options: Any) -> ProcessResult:
        """Run a short program."""
        if "recover" not in argv:  # a machine with systemd makes no such call, and must play the same night
            self.cluster.stage.sleep(CALL)
        match list(argv):
            case ["pvesh", verb, path, *words]:
                return self._pvesh(_METHODS[verb], path.lstrip("/"), words)
            case ["pct", "exec", vmid, "--", *words]:
                return self._refusal(int(vmid)) or Shell(self.cluster.guests[int(vmid)]).run(words, stdin or b"")
            case ["pct", "status", vmid]:
                state = "stopped" if self._refusal(int(vmid)) else "running"
                return self._elsewhere(int(vmid)) or done(0, f"status: {state}\n")
            case ["test", "-e", path]:
                return done(0 if path.startswith((application.SOURCES, "/sys/class/net/vmbr")) else 1)
            case ["nsenter", net, "--", *_, network_probe.__name__]:
                return self._knock(int(net.split("/")[2]), stdin or b"")
            case ["lvmconfig", *_]:
                return done(0, "thin_pool_autoextend_threshold=100\n")
            case ["pct" | "qm", "unlock", vmid]:
                if refusal := self._elsewhere(int(vmid)):
                    return refusal
                self.cluster.state.update(int(vmid), lock=None)
                return done()
        return self._for_bind_mounts(list(argv))

    def _knock(self, pid: int, stdin: bytes) -> ProcessResult:
        """Do what ``network_probe`` does in the network of a container; its services serve no pages."""
        power = self.cluster.state.power
        guest = next((one for one in self.cluster.guests.values() if power.read(one.entry).pid == pid), None)
        if guest is None:
            return done(1, stderr=f"nsenter: cannot open /proc/{pid}/ns/net: No such file or directory\n")
        rows = [row.split() for row in health.profile(guest)]
        open_ports = {row[1] for row in rows if row[0] == "port"}
        checks = [NetworkCheck(**fields) for fields in json.loads(stdin)]
        results = [Checked("" if not one.url and f"tcp/{one.port}" in open_ports else _REFUSED) for one in checks]
        return done(0, json.dumps(results))

    def _for_bind_mounts(self, argv: list[str]) -> ProcessResult:
        match argv:
            case ["systemd-run", *_]:
                return self._for_bind_mounts(argv[argv.index("--") + 1 :])
            case ["/usr/sbin/perl", _, "recover", *_]:
                return done()
            case ["/usr/sbin/perl", _, verb, vmid, name, description]:
                if refusal := self._elsewhere(int(vmid)):
                    return refusal
                return done(0, snapshot.without_binds(self.cluster.api, self.node, verb, vmid, name, description))
            case ["sh", "-c", _, "sh", source] if source.startswith(application.SOURCES):
                return done(0, f"{application.DEVICE}\n{application.SOURCES} zfs\n")
            case ["sh", "-c", _, "stamp-state", *paths]:
                guest = self.cluster.guests[int(Path(paths[0]).parent.name)]
                return done(0, "\n".join(application.stamps(guest, paths)))
        self.cluster.stage.crash(f"the simulated node does not know the program {argv!r:.300}")
        return done(127)

    def run_to_files(self, argv: Sequence[str], *, stdout: Path, stderr: Path, **options: Any) -> ProcessResult:
        """Run the client of a script, which relays its outputs."""
        stage = self.cluster.stage
        began = stage.seconds()

        def pause(seconds: float) -> None:
            stage.sleep(max(seconds, LOOK))
            if options["stopping"]() or stage.seconds() - began > options["timeout"]:
                raise _Ended

        stage.sleep(CALL)
        mode = "ab" if options.get("append") else "wb"
        with stdout.open(mode, buffering=0) as out, stderr.open(mode, buffering=0) as err:
            try:
                if argv[0] == "pct":
                    result = done(self._in_container(argv, options.get("stdin"), out, err, pause))
                else:
                    result = done(self._in_machine(argv, out, err, pause))
            except _Ended:
                is_late = stage.seconds() - began > options["timeout"]
                result = replace(done(-15), timed_out=is_late, stopped=not is_late)
        return replace(result, stdout=stdout.read_bytes(), stderr=stderr.read_bytes(), seconds=stage.seconds() - began)

    def _in_container(
        self, argv: Sequence[str], script: bytes | None, out: BinaryIO, err: BinaryIO, pause: Callable[[float], None]
    ) -> int | None:
        if refusal := self._refusal(int(argv[2])):
            err.write(refusal.stderr)
            return refusal.exit_code
        guest, words = self.cluster.guests[int(argv[2])], bare(argv[4:])
        folder = next(word for word in words if word.startswith("/var/tmp/nanny-ops-"))
        sent = [0, 0]
        if words[2] == container_scripts.FOLLOW:
            run = guest.runs.get(folder, Run(is_gone=True))
            sent = [int(word) for word in words[-2:]]
        else:
            if script is not None:
                guest.files[f"{folder}/script"] = script
            run = Shell(guest).begin(folder, words)
        while True:
            sent[0] += out.write(run.stdout[sent[0] :])
            sent[1] += err.write(run.stderr[sent[1] :])
            if run.is_gone or run.code is not None:
                return 137 if run.is_gone else run.code
            pause(LOOK)

    def _in_machine(self, argv: Sequence[str], out: BinaryIO, err: BinaryIO, pause: Callable[[float], None]) -> int:
        """Do what ``qemu_client.main`` does, with its own session."""
        _jobs, vmid, folder, known_out, known_err, *command = argv[argv.index(qemu_client.__name__) + 1 :]
        machine = VmExec(Client(self.cluster, self.node), int(vmid))
        session = qemu_client.Session(machine, folder, int(known_out), int(known_err), out, err, sleep=pause)
        try:
            end = (session.begin(command) if command else None) or session.follow()
        except MachineError as error:
            end = qemu.problem_of(error)
        if isinstance(end, int):
            return end
        err.write(f"\n{qemu.SIGN}{end.outcome.value} {end.reason}\n".encode())
        return qemu.LOST

    def _pvesh(self, method: str, path: str, words: list[str]) -> ProcessResult:
        """Make a call and wait for its task; a task that fails does not change the exit code."""
        parameters = {name.removeprefix("--"): value for name, value in zip(words[::2], words[1::2], strict=True)}
        del parameters["output-format"]
        client = Client(self.cluster, self.node)
        try:
            answer = client.ask(method, path, parameters)
        except ProxmoxError as error:
            return done(255, stderr=str(error.details.get("reason", error.message)))
        if isinstance(answer, str) and answer.startswith("UPID:"):
            client.finish(answer)
        return done(0, json.dumps(answer))

    def _refusal(self, vmid: int) -> ProcessResult | None:
        """Return what ``pct exec`` says if it cannot enter a container."""
        if refusal := self._elsewhere(vmid):
            return refusal
        if self.cluster.guests[vmid].started_at is None:
            return done(255, stderr=f"container '{vmid}' not running!\n")
        return None

    def _elsewhere(self, vmid: int) -> ProcessResult | None:
        if vmid in self.cluster.guests and self.cluster.guests[vmid].entry.node == self.node:
            return None
        return done(2, stderr=f"Configuration file 'nodes/{self.node}/lxc/{vmid}.conf' does not exist\n")
