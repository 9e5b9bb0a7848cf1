"""A job whose guest loses its network, or a server that it uses."""

from collections.abc import Callable, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from nanny_ops.machine.interface.plan import Plan
from nanny_ops.machine.procedure import client_check
from nanny_ops.machine.procedure.health import difference
from nanny_ops.machine.procedure.health.baseline import Baseline
from nanny_ops.machine.procedure.health.kinds import addresses
from nanny_ops.machine.procedure.health.network import port_owners
from nanny_ops.machine.procedure.health.sample import Sample
from nanny_ops.machine.run import ProcessResult
from nanny_ops.machine.trust import client_check as client_trust
from nanny_ops.machine.trust.policy import Policy
from nanny_ops.patch_scripts import shipped
from nanny_ops.protocol.dependency import ClientCheck
from nanny_ops.protocol.patch_report import PatchReport
from nanny_ops.protocol.probe import Probe
from tests.unit.machine.procedure.stage import Play, ended

UP = "ipv4 192.0.2.5 -,route eth0 000200C0 00FFFFFF,default 4,resolver 192.0.2.1,read"
#: The service app is connected to the broker at 192.0.2.53.
CONNECTED = f"{UP},out 350200C0 075B 01 app"
RUNNING = "service app running app app\nend a\n"


def rows(text: str) -> list[str]:
    return ["\t".join(["net", *row.split()]) for row in text.split(",")]


class Guest:
    """A container whose network is ``network()``, and whose service app runs while ``works()``."""

    def __init__(self, directory: Path) -> None:
        self.play = Play(directory, Plan(protect="require-snapshot", probes=[Probe(kind="services")]))
        self.network: Callable[[], str] = lambda: CONNECTED
        self.works: Callable[[], bool] = lambda: True
        self.reach = "yes"
        self.restarted: list[str] = []
        self.checks: list[str] = []
        self._usual = self.play.target.one
        self.play.target.one = self._answer  # type: ignore[method-assign]

    @property
    def is_patched(self) -> bool:
        return self.play.node.disk["app"] == "2"

    def patch(self) -> PatchReport:
        workflow = self.play.workflow()
        return workflow.report(workflow.run())

    def check(self, **fields: Any) -> str:
        context = self.play.context()
        client_check.run(context, ClientCheck(server_addresses=["192.0.2.53"], **fields))
        assert context.journal.facts.as_client is not None
        return context.journal.facts.as_client.result

    def _answer(self, argv: Sequence[str]) -> ProcessResult:
        self.play.target.serving = RUNNING if self.works() else "end a\n"
        match argv[3:]:
            case ["network"]:
                lines = [*rows(self.network()), "end"]
            case ["reach", address, port]:
                lines = rows(f"reach {address} {port} {self.reach}")
            case ["next_start"]:
                lines = [*self.checks, "end"]
            case ["restart", _spared, *lines]:
                self.restarted += lines
            case _:
                return self._usual(argv)
        return ended(0, "\n".join(lines).encode())


@pytest.mark.parametrize(
    ("contact", "owners"), [("listens 1538", ["db"]), ("in 350200C0 0050 01 -", ["web"]), ("in 350200C0 0016 01 -", [])]
)
def test_a_server_names_the_updates_behind_the_ports_in_use(tmp_path: Path, contact: str, owners: list[str]) -> None:
    play = Play(tmp_path, Plan(undo_losses=True))
    play.target.one = lambda argv: ended(0, argv[-1].replace("=", " ").encode())  # type: ignore[method-assign]
    ports = {"db": 5432, "web": 80, "ssh": 22}
    listeners = [f"port tcp/{port} * {name} {name}" for name, port in ports.items()]
    look = Sample(profile_rows=[*listeners, "end a"], rows=rows(f"{UP},{contact}"))
    context = play.context()
    port_owners.record(context, Baseline(order_id="p", before=look, packages=dict.fromkeys(ports, "2")), look)
    assert {one.name: one.why for one in context.journal.facts.port_owners} == dict.fromkeys(owners, "port")


@pytest.mark.safeguard
@pytest.mark.parametrize(("seconds", "is_rolled_back"), [(200, False), (2000, True)])
def test_a_lost_network_rolls_back_and_a_slow_lease_does_not(
    tmp_path: Path, seconds: int, is_rolled_back: bool
) -> None:
    guest = Guest(tmp_path)
    leased_at = guest.play.time.now + seconds
    guest.network = lambda: "dhcp,read" if guest.is_patched and guest.play.time.now < leased_at else UP
    assert bool(guest.patch().rolled_back) is is_rolled_back


def lost_since_up(now: str) -> list:
    return difference.lost_states(Sample(profile_rows=[], rows=rows(UP)), Sample(profile_rows=[], rows=rows(now)), ())


def test_the_suspect_of_a_lost_network_is_its_manager() -> None:
    findings = lost_since_up("read")
    assert [one.name for one in addresses.suspects(findings, {"udev": "2", "ifupdown2": "3", "vim": "9"})] == [
        "ifupdown2"
    ]


@pytest.mark.parametrize(("old", "new", "is_lost"), [("yes", "no", True), ("no", "no", False), ("yes", "yes", False)])
def test_another_name_server_is_a_loss_only_if_the_old_one_alone_answers(old: str, new: str, is_lost: bool) -> None:
    now = f"{UP.replace('192.0.2.1', '192.0.2.2')},reach 192.0.2.1 dns {old},reach 192.0.2.2 dns {new}"
    assert bool(lost_since_up(now)) is is_lost


@pytest.mark.safeguard
@pytest.mark.parametrize(("reach", "result"), [("no", "unknown"), ("yes", "broken")])
def test_a_client_is_not_rolled_back_while_its_server_is_down(tmp_path: Path, reach: str, result: str) -> None:
    guest = Guest(tmp_path)
    guest.reach, guest.works = reach, lambda: not guest.is_patched
    guest.network = lambda: UP if guest.is_patched else CONNECTED
    report = guest.patch()
    assert report.watch is not None
    assert (report.watch.result, bool(report.rolled_back)) == (result, result == "broken")


@pytest.mark.safeguard
@pytest.mark.parametrize(
    ("needed", "fields", "result", "restarted"),
    [
        (0, {"may_restart": True}, "healthy", []),
        (1, {"may_restart": True}, "restarted", ["app"]),
        (2, {"may_restart": True}, "broken", ["app"]),
        (1, {"may_restart": False}, "unwell", []),
        (1, {"may_restart": True, "spared": ["a*"]}, "unwell", []),
    ],
)
def test_a_client_is_restarted_once_if_that_is_needed_and_allowed(
    tmp_path: Path, needed: int, fields: dict[str, Any], result: str, restarted: list[str]
) -> None:
    guest = Guest(tmp_path)
    assert guest.check(baseline="op-1") == "unknown"
    assert guest.check() == "healthy"
    guest.network = lambda: CONNECTED if len(guest.restarted) >= needed else UP
    assert (guest.check(baseline="op-1", **fields), guest.restarted) == (result, restarted)


@pytest.mark.safeguard
@pytest.mark.parametrize(
    ("policy", "left"),
    [
        (Policy(operations=frozenset({"patch", "restart"})), ClientCheck(may_restart=True)),
        (Policy(operations=frozenset({"patch"})), ClientCheck()),
        (Policy(modes=frozenset({"dry-run"})), None),
    ],
)
def test_the_policy_of_the_node_bounds_a_client_check(tmp_path: Path, policy: Policy, left: ClientCheck | None) -> None:
    play = Play(tmp_path, dry_run=True)
    job = replace(play.context().job, sha256=shipped.digests()["apt"], client=ClientCheck(may_restart=True))
    assert client_trust.bounded(job, policy, play.now()).client == left


@pytest.mark.safeguard
def test_a_client_that_would_not_start_again_keeps_running(tmp_path: Path) -> None:
    guest = Guest(tmp_path)
    guest.checks = ["check\tapp\tconfig_test\tunknown directive"]
    guest.check()
    guest.network = lambda: UP
    assert (guest.check(baseline="op-1", may_restart=True), guest.restarted) == ("unwell", [])


@pytest.mark.parametrize(
    ("row", "intake"),
    [
        ("in 350200C0 0019 06 -", [("mail", "tcp/25")]),
        ("in 350200C0 1538 01 -", [("database", "tcp/5432")]),
        ("in 350200C0 01BB 01 -", []),
        ("in 050200C0 0019 01 -", []),
        ("out 350200C0 0019 01 app", []),
    ],
)
def test_a_connection_from_outside_to_a_port_for_data_is_intake(tmp_path: Path, row: str, intake: list) -> None:
    guest = Guest(tmp_path)
    guest.network = lambda: f"{UP},{row}" if guest.is_patched else UP
    assert [(one.kind, one.name) for one in guest.patch().intake] == intake
