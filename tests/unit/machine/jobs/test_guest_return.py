"""The reboot of a guest names its end, and blames the guest only on firm evidence; against the lab in virtual time."""

from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import UTC, datetime
from ipaddress import IPv4Address
from pathlib import Path
from typing import Any

import pytest

from nanny_ops.errors import MachineError, ProxmoxUnreachable, VerbRefused
from nanny_ops.lab.pve.refusal import Refusal
from nanny_ops.lab.pve.state.guest import Guest, Kind
from nanny_ops.lab.pve.state.task import Worker
from nanny_ops.machine.interface.verbs import JobResult, RebootJob
from nanny_ops.machine.jobs.reboot_job import RebootRun
from nanny_ops.machine.launch import job_store, pending_start
from nanny_ops.machine.procedure.journal import Journal
from nanny_ops.machine.proxmox.task import Pace
from nanny_ops.machine.system.neighbour import Neighbours, Reply
from nanny_ops.protocol.logic.step_end import StepEnd
from nanny_ops.protocol.text import clock
from tests.fakes.simulated_pve import NODES, Direct, SimulatedPve
from tests.unit.lab.pve.pretended import ADMIN

pytestmark = pytest.mark.safeguard

VMID, ADDRESS, LIMIT = 101, "192.0.2.50", 900


@dataclass(frozen=True)
class Network(Neighbours):
    """Replies by port, without a socket; a port that is not named is silent."""

    replies: dict[int, Reply] = field(default_factory=dict)
    knocked: list[str] = field(default_factory=list)

    def is_on(self, bridge: str, address: IPv4Address) -> bool:
        return bridge == "vmbr0" and str(address).startswith("192.0.2.")

    def knock(self, address: str, port: int) -> Reply:
        self.knocked.append(address)
        return self.replies.get(port, "silent")


class Node(Direct):
    """The API of pve1; ``report`` adds to a guest's status what the lab does not simulate."""

    report: Callable[[], dict[str, Any]] = dict

    def get(self, path: str, /, **parameters: Any) -> Any:
        answer = super().get(path, **parameters)
        return answer | self.report() if path.endswith(f"{VMID}/status/current") else answer


class Rig:
    """One guest on pve1, and the order to reboot it."""

    def __init__(self, folder: Path, kind: Kind = "lxc", *, ha: bool = False, **settings: Any) -> None:
        self.pve = SimulatedPve(folder)
        self.guest = self.pve.add(VMID, kind, ha=ha, **settings)
        self.guest.behaviour.address = ADDRESS
        self.api = Node(self.pve, "pve1", ADMIN)
        self.network = Network()
        self.folder = folder
        self.began = self.pve.time
        #: Called after each pause of the job.
        self.meanwhile: Callable[[], object] = lambda: None

    def once_down(self, act: Callable[[], object]) -> None:
        """Let something happen when the guest has shut down."""
        power = self.pve.state.power
        shutdown = power.shutdown

        def shut_down(guest: Guest, timeout: float) -> bool:
            power.shutdown = shutdown  # type: ignore[method-assign]
            act()
            return shutdown(guest, timeout)

        power.shutdown = shut_down  # type: ignore[method-assign]

    def reboot(self, seconds: int = LIMIT) -> JobResult:
        job = RebootJob(job_id="r-1", vmid=VMID, guest=self.guest.kind, reason="", timeout_seconds=seconds)
        directory = self.folder / "jobs" / "r-1"
        if not directory.exists():
            job_store.write_order(directory.parent, job)
            Journal(directory).note(began=clock.stamp(self._now()))
        return RebootRun(
            directory,
            job,
            Journal(directory),
            {},
            now=self._now,
            pace=Pace(lambda: self.pve.time, self._sleep),
            mark=self._mark,
            start_later=lambda _folder: None,
            neighbours=self.network,
            connect=lambda _run, _environ: self.api,
        ).execute()

    @property
    def took(self) -> float:
        return self.pve.time - self.began

    @property
    def pending(self) -> list[int]:
        return [one.vmid for one in pending_start.list_pending(self.folder / "starts")]

    def _now(self) -> datetime:
        return datetime.fromtimestamp(self.pve.time, UTC)

    def _sleep(self, _seconds: float) -> None:
        self.pve.rounds()
        self.meanwhile()

    def _mark(self, _kind: str, _vmid: int | None, **_how: Any) -> str:
        if self.guest.node != "pve1":
            raise VerbRefused("It is not here.", outcome="target_unknown")
        if VMID not in self.pve.running():
            raise VerbRefused("It is not running.", outcome="target_stopped")
        return str(self.pve.state.power.since[VMID])  # type: ignore[attr-defined]


OBSTACLES: dict[str, tuple[Callable[[Rig], object], StepEnd]] = {
    "moved": (lambda rig: setattr(rig.guest, "node", "pve2"), StepEnd.MOVED),
    "stopped": (lambda rig: rig.pve.stop(VMID), StepEnd.NOT_RUNNING),
    "locked": (lambda rig: rig.pve.state.update(VMID, lock="backup"), StepEnd.LOCKED),
    "no quorum": (lambda rig: setattr(rig.pve.state, "quorate", False), StepEnd.NODE_NOT_READY),
    "storage offline": (lambda rig: rig.pve.state.storages["pool"].offline.add("pve1"), StepEnd.NODE_NOT_READY),
    "deleted ISO": (lambda rig: rig.guest.conf.update(ide2="local:iso/a.iso,media=cdrom"), StepEnd.NODE_NOT_READY),
    "HA frozen": (lambda rig: rig.pve.state.update_ha("vm:101", state="freeze"), StepEnd.NODE_NOT_READY),
    "HA in error": (lambda rig: rig.pve.state.update_ha("vm:101", state="error"), StepEnd.NODE_NOT_READY),
    "HA maintenance": (lambda rig: rig.pve.state.ha_maintenance.add("pve1"), StepEnd.NODE_NOT_READY),
}


@pytest.mark.parametrize("obstacle", OBSTACLES)
def test_a_reboot_that_cannot_begin_names_why_and_starts_no_task(tmp_path: Path, obstacle: str) -> None:
    rig = Rig(tmp_path, "qemu", ha=True)
    cause, end = OBSTACLES[obstacle]
    cause(rig)
    assert rig.reboot().end == end
    assert rig.pve.tasks.of("pve1") == []
    assert rig.pending == []


def test_a_lock_that_comes_just_before_the_shutdown_ends_as_locked(tmp_path: Path) -> None:
    rig = Rig(tmp_path)

    def lock(_method: str, path: str) -> None:
        if path.endswith("/shutdown"):
            rig.pve.state.update(VMID, lock="backup")

    rig.pve.before_request = lock
    result = rig.reboot()
    assert (result.end, result.lock) == (StepEnd.LOCKED, "backup")
    assert rig.pending == []


@pytest.mark.parametrize("ha", [False, True])
@pytest.mark.parametrize("kind", ["lxc", "qemu"])
def test_a_sound_guest_is_done_soon(tmp_path: Path, kind: Kind, ha: bool) -> None:
    rig = Rig(tmp_path, kind, ha=ha, hookscript="local:snippets/hook.sh")
    rig.pve.put_hook("pve1")
    result = rig.reboot()
    assert result.outcome == "ok"
    assert result.end == StepEnd.DONE
    assert rig.took < 120
    assert rig.pending == []


@pytest.mark.parametrize("why", ["rebalance", "failed start"])
def test_a_guest_that_ha_starts_on_another_node_has_rebooted(tmp_path: Path, why: str) -> None:
    rig = Rig(tmp_path, ha=True)
    if why == "rebalance":
        rig.pve.add(102, ha=True)
        rig.pve.state.crs = {"ha-rebalance-on-start": "1"}
    else:
        rig.guest.behaviour.fails_on = {"pve1"}
    result = rig.reboot()
    assert result.outcome == "ok"
    assert result.after.startswith("pve2/")
    assert rig.pve.running()[VMID] == "pve2"
    assert rig.pending == []


@pytest.mark.parametrize("seconds", [30, LIMIT])
@pytest.mark.parametrize(("kind", "ha", "longest"), [("lxc", False, 180), ("qemu", False, 240), ("lxc", True, 360)])
def test_a_repeated_refusal_ends_as_did_not_start(
    tmp_path: Path, kind: Kind, ha: bool, longest: int, seconds: int
) -> None:
    rig = Rig(tmp_path, kind, ha=ha)
    rig.guest.behaviour.fails_on = set(NODES)
    result = rig.reboot(seconds)
    assert result.end == StepEnd.DID_NOT_START
    assert result.outcome == "target_stopped"
    assert rig.pve.done("vzstart", "qmstart")[-1][2] in result.reason
    assert 90 < rig.took < longest
    assert rig.pending == [VMID]


def test_an_optional_mount_is_not_given_as_the_cause(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def start(_guest: Guest) -> None:
        raise MachineError("no init")

    rig = Rig(tmp_path)
    monkeypatch.setattr(rig.pve.state.power, "start", start)
    result = rig.reboot()
    assert result.end == StepEnd.DID_NOT_START
    assert "mount" not in result.reason


def refuse_starts(monkeypatch: pytest.MonkeyPatch, first_line: str) -> None:
    """Let each start fail with a log as Proxmox VE 9.2 wrote it for a failed pre-start hook of LXC."""

    def start(_api: object, guest: Guest, worker: Worker) -> None:
        worker.log(first_line)
        worker.log(f'lxc_init: 845 Failed to run lxc.hook.pre-start for container "{guest.vmid}"')
        raise Refusal(500, f"startup for container '{guest.vmid}' failed")

    monkeypatch.setattr("nanny_ops.lab.pve.endpoint.power.start_now", start)


@pytest.mark.parametrize(
    ("line", "end"),
    [
        ("run_buffer: 571 Script exited with status 2", StepEnd.DID_NOT_START),
        ("lxc_create_network_priv: 3466 Success - Failed to create network device", StepEnd.OUT_OF_SIGHT),
    ],
)
def test_the_log_of_the_start_is_quoted_and_says_who_is_at_fault(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, line: str, end: StepEnd
) -> None:
    refuse_starts(monkeypatch, line)
    result = Rig(tmp_path).reboot(300)
    assert result.end == end
    assert line in result.reason


@pytest.mark.parametrize("ha", [False, True])
def test_a_container_that_stops_again_by_itself_did_not_start(tmp_path: Path, ha: bool) -> None:
    rig = Rig(tmp_path, ha=ha)
    rig.once_down(lambda: setattr(rig, "meanwhile", lambda: rig.pve.stop(VMID)))
    assert rig.reboot().end == StepEnd.DID_NOT_START


def test_a_start_that_is_refused_twice_is_no_failure(tmp_path: Path) -> None:
    rig = Rig(tmp_path)
    rig.guest.behaviour.fails_on = {"pve1"}
    rig.meanwhile = lambda: len(rig.pve.done("vzstart")) == 2 and rig.guest.behaviour.fails_on.clear()
    assert rig.reboot().end == StepEnd.DONE
    assert rig.pending == []


def break_node(rig: Rig, fault: str, *, is_broken: bool) -> None:
    def no_answer(_method: str, _path: str) -> None:
        if is_broken:
            raise ProxmoxUnreachable("pvesh does not answer.")

    rig.guest.behaviour.fails_on = set(NODES) if is_broken else set()
    if fault == "quorum":
        rig.pve.state.quorate = not is_broken
    elif fault == "storage":
        rig.pve.state.storages["pool"].offline = set(NODES) if is_broken else set()
    else:
        rig.pve.before_request = no_answer


@pytest.mark.parametrize("ha", [False, True])
@pytest.mark.parametrize("fault", ["quorum", "storage", "API"])
def test_a_lasting_fault_of_the_node_is_not_blamed_on_the_guest(tmp_path: Path, fault: str, ha: bool) -> None:
    rig = Rig(tmp_path, ha=ha)
    rig.once_down(lambda: break_node(rig, fault, is_broken=True))
    assert rig.reboot(200).end == StepEnd.OUT_OF_SIGHT
    assert rig.pending == [VMID]


@pytest.mark.parametrize("fault", ["quorum", "storage", "API"])
def test_the_guest_is_started_when_the_fault_of_the_node_is_over(tmp_path: Path, fault: str) -> None:
    rig = Rig(tmp_path)
    rig.once_down(lambda: break_node(rig, fault, is_broken=True))
    rig.meanwhile = lambda: rig.took > 400 and break_node(rig, fault, is_broken=False)
    assert rig.reboot().end == StepEnd.DONE


@pytest.mark.parametrize("ha", [False, True])
def test_a_guest_that_an_admin_stops_during_its_boot_is_left_stopped(tmp_path: Path, ha: bool) -> None:
    rig = Rig(tmp_path, "qemu", ha=ha)
    rig.once_down(lambda: setattr(rig.guest.behaviour, "agent_after", 600))

    def stop() -> None:
        if rig.took > 60 and not rig.pve.done("qmstop", "hastop"):
            rig.api.post(f"nodes/pve1/qemu/{VMID}/status/stop")

    rig.meanwhile = stop
    assert rig.reboot().end == StepEnd.OUT_OF_SIGHT
    assert rig.pve.running() == {}
    assert rig.pending == []


@dataclass
class Silence:
    """A machine whose agent stays silent after its reboot: its ports before and after, and its status then."""

    end: StepEnd
    before: dict[int, Reply] = field(default_factory=dict)
    after: dict[int, Reply] = field(default_factory=dict)
    run_state: str = "running"
    disk_rate: int = 0
    send_rate: int = 10


SILENCES = {
    "sends nothing": Silence(StepEnd.DID_NOT_BOOT, send_rate=0),
    "panic": Silence(StepEnd.DID_NOT_BOOT, run_state="guest-panicked"),
    "port lost": Silence(StepEnd.DID_NOT_BOOT, {443: "open"}, {443: "refused"}),
    "address lost": Silence(StepEnd.DID_NOT_BOOT, {80: "refused"}),
    "serves": Silence(StepEnd.AGENT_SILENT, {80: "open", 443: "open"}, {443: "open"}),
    "address answers": Silence(StepEnd.AGENT_SILENT, {80: "refused"}, {80: "refused"}),
    "never reached": Silence(StepEnd.AGENT_SILENT),
    "fsck": Silence(StepEnd.AGENT_SILENT, {443: "open"}, send_rate=0, disk_rate=10**6),
    "serves others": Silence(StepEnd.AGENT_SILENT, {443: "open"}, send_rate=10**4),
    "io-error": Silence(StepEnd.OUT_OF_SIGHT, {443: "open"}, run_state="io-error", send_rate=0),
}


@pytest.mark.parametrize("name", SILENCES)
def test_a_machine_with_a_silent_agent_is_judged_against_its_signs_before(tmp_path: Path, name: str) -> None:
    rig, case = Rig(tmp_path, "qemu"), SILENCES[name]
    rig.network.replies.update(case.before)

    def fall_silent() -> None:
        rig.guest.behaviour.agent_answers = False
        rig.network.replies.clear()
        rig.network.replies.update(case.after)
        rig.api.report = lambda: {
            "qmpstatus": case.run_state,
            "netout": int(case.send_rate * rig.took),
            "diskread": int(case.disk_rate * rig.took),
        }

    rig.once_down(fall_silent)
    result = rig.reboot(200)
    assert result.end == case.end
    assert (result.outcome == "ok") == (name == "serves")


def test_a_machine_of_the_lab_that_does_not_boot_is_judged_also_by_the_next_supervisor(tmp_path: Path) -> None:
    rig = Rig(tmp_path, "qemu")
    rig.once_down(lambda: setattr(rig.guest.behaviour, "boots", False))

    def kill() -> None:
        if rig.took > 60:
            raise KeyboardInterrupt

    rig.meanwhile = kill
    with pytest.raises(KeyboardInterrupt):
        rig.reboot(200)
    rig.meanwhile = lambda: None
    assert rig.reboot(200).end == StepEnd.DID_NOT_BOOT
    assert len(rig.pve.done("qmreboot")) == 1


def test_a_slow_boot_is_waited_for_after_a_slow_shutdown(tmp_path: Path) -> None:
    rig = Rig(tmp_path, "qemu")
    rig.guest.behaviour.shutdown_seconds = 230
    rig.guest.behaviour.agent_after = 200
    assert rig.reboot(300).end == StepEnd.DONE


def test_a_machine_without_an_agent_is_neither_waited_for_nor_contacted(tmp_path: Path) -> None:
    rig = Rig(tmp_path, "qemu", agent="0")
    assert rig.reboot().end == StepEnd.DONE
    assert rig.network.knocked == []


@pytest.mark.parametrize(("address", "knocked"), [(ADDRESS, {ADDRESS}), ("198.51.100.7", set())])
def test_only_a_cards_own_address_on_a_network_of_the_node_is_contacted(
    tmp_path: Path, address: str, knocked: set[str]
) -> None:
    rig = Rig(tmp_path, "qemu")
    rig.guest.behaviour.address = address
    rig.guest.behaviour.interfaces = {"docker0": ["192.0.2.99/24"]}
    rig.reboot()
    assert set(rig.network.knocked) == knocked


def test_a_sleeping_share_of_other_guests_keeps_no_guest_from_its_reboot(tmp_path: Path) -> None:
    rig = Rig(tmp_path)

    def time_out(_method: str, path: str) -> None:
        if "/storage/" in path and path.endswith("/status"):
            raise ProxmoxUnreachable("timed out")

    rig.pve.before_request = time_out
    assert rig.reboot().end == StepEnd.DONE


def test_a_container_that_is_locked_between_shutdown_and_start_is_not_called_untouched(tmp_path: Path) -> None:
    rig = Rig(tmp_path)

    def lock_and_fall_silent(_method: str, path: str) -> None:
        if path.endswith("/status/start"):
            rig.pve.state.update(VMID, lock="backup")
        elif rig.guest.lock and path.endswith("/status/current"):
            raise ProxmoxUnreachable("pvesh does not answer.")

    rig.pve.before_request = lock_and_fall_silent
    assert rig.reboot(200).end == StepEnd.OUT_OF_SIGHT
    assert rig.pending == [VMID]


def test_a_machine_whose_agent_cannot_list_its_addresses_is_rebooted(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    rig = Rig(tmp_path, "qemu")
    failure = {"result": {"error": {"class": "CommandNotFound", "desc": "The command has not been found"}}}
    get = rig.api.get
    monkeypatch.setattr(rig.api, "get", lambda path, **how: failure if "interfaces" in path else get(path, **how))
    assert rig.reboot().end == StepEnd.DONE


@pytest.mark.parametrize("obstacle", ["locked", "storage offline"])
def test_a_silent_machine_is_not_blamed_while_its_node_hinders_it(tmp_path: Path, obstacle: str) -> None:
    rig = Rig(tmp_path, "qemu")

    def fall_silent() -> None:
        rig.guest.behaviour.agent_answers = False
        rig.api.report = lambda: {"netout": 0, "diskread": 0}

    rig.once_down(fall_silent)
    rig.meanwhile = lambda: rig.took > 100 and OBSTACLES[obstacle][0](rig)
    assert rig.reboot(200).end == StepEnd.OUT_OF_SIGHT


def test_a_machine_that_never_sent_a_packet_is_not_blamed_for_sending_none(tmp_path: Path) -> None:
    rig = Rig(tmp_path, "qemu")
    rig.api.report = lambda: {"netout": 0, "diskread": 0}
    rig.once_down(lambda: setattr(rig.guest.behaviour, "agent_answers", False))
    assert rig.reboot(200).end == StepEnd.AGENT_SILENT


def test_a_guest_that_a_lock_keeps_from_its_start_is_not_blamed(tmp_path: Path) -> None:
    rig = Rig(tmp_path)
    rig.guest.behaviour.fails_on = set(NODES)
    rig.meanwhile = lambda: rig.pve.done("vzstart") and rig.pve.state.update(VMID, lock="backup")
    assert rig.reboot(300).end == StepEnd.OUT_OF_SIGHT
    assert len(rig.pve.done("vzstart")) == 1


@pytest.mark.parametrize("kind", ["lxc", "qemu"])
def test_a_reboot_names_the_pending_changes_that_it_applies(tmp_path: Path, kind: Kind) -> None:
    rig = Rig(tmp_path, kind)
    rig.guest.pending["cores"] = 4
    assert rig.reboot().applied_changes == ["cores: 4"]
