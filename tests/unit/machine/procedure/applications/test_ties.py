"""Which files have started a container, and which containers are recreated with another."""

import hashlib
from dataclasses import replace
from typing import Any

import pytest

from nanny_ops.errors import MachineError
from nanny_ops.machine.procedure.applications import ties
from nanny_ops.machine.procedure.applications.definition import HEALTHY, JOB, Definition, Dependency
from nanny_ops.machine.procedure.applications.docker import Container
from nanny_ops.machine.procedure.applications.files import Files, split
from nanny_ops.machine.procedure.applications.inspection import Member
from nanny_ops.machine.procedure.applications.ties import Wave


def id_of(name: str) -> str:
    return hashlib.sha256(name.encode()).hexdigest()


def container(name: str, **fields: Any) -> Container:
    made = Container(id=id_of(name), name=f"/{name}", image="x", image_id="", state="running", service=name)
    return replace(made, **fields)


def project(name: str, stopped: tuple[str, ...] = (), **services: Definition) -> Files:
    containers = [container(one, state="exited" if one in stopped else "running") for one in services]
    return Files(name, containers, definitions=services)


def member(name: str, network: str = "", **fields: Any) -> Member:
    modes = ["", f"container:{id_of(network)}" if network else "bridge", "private"]
    return replace(Member(id=id_of(name), name=name, service=name, state="running", modes=modes), **fields)


VPN = project("vpn", vpn=Definition())


def test_containers_belong_to_the_longest_list_of_their_files() -> None:
    lists = {"early": "a", "late": "a,override", "other": "b"}
    containers = [container(name, files=files) for name, files in lists.items()]
    containers += [container("elsewhere", files="a", directory="/2"), container("live", files="b", env_files="live")]
    parts = sorted(files.running for files in split("shop", containers))
    assert parts == [["early", "late"], ["elsewhere"], ["live", "other"]]


def test_a_wave_has_what_refers_to_a_service_and_only_the_jobs_that_one_waits_for() -> None:
    files = project(
        "shop",
        ("migrate", "seed", "off"),
        app=Definition(depends_on={"migrate": Dependency(JOB), "db": Dependency()}),
        db=Definition(),
        migrate=Definition(),
        seed=Definition(),
        side=Definition(ipc="service:app"),
        backup=Definition(volumes_from=["side:ro"]),
        eager=Definition(depends_on={"app": Dependency(restart=True)}),
        web=Definition(depends_on={"app": Dependency(), "seed": Dependency(JOB)}),
        off=Definition(network_mode="service:app"),
    )
    assert Wave.of(files, ["app", "migrate", "seed"]).services == {"app", "migrate", "side", "backup", "eager"}
    assert files.needed_by(["app"]) == {"app", "migrate", "db"}


def test_a_service_between_two_new_ones_goes_with_them_if_its_health_is_waited_for() -> None:
    web, bot = Definition(depends_on={"app": Dependency()}), Definition(depends_on={"web": Dependency(HEALTHY)})
    files = project("shop", app=Definition(), web=web, bot=bot)
    assert [len(Wave.of(files, changed).services) for changed in (["app"], ["bot"], ["app", "bot"])] == [1, 1, 3]


def test_other_projects_follow_in_order_and_a_stopped_container_is_named() -> None:
    near = project("near", client=Definition(network_mode="container:vpn"))
    far = project("far", last=Definition(network_mode="container:client"))
    members = [member("last", "client"), member("client", "vpn"), member("vpn"), member("idle", "vpn", state="exited")]
    waves = ties.waves(Wave.of(VPN, ["vpn"]), [far, near, VPN], members)
    assert [wave.files.name for wave in waves] == ["vpn", "near", "far"]
    assert ties.stranded(waves, members).startswith("Recreate idle ")


@pytest.mark.parametrize(
    ("client", "mode", "said"),
    [
        (member("run", "vpn"), "", "run shares the network of vpn, .* Compose does not manage it"),
        (member("run", links=["/vpn:/run/db"]), "", "run is linked to vpn"),
        (member("client", "vpn", state="paused"), "container:vpn", "it is paused"),
        (member("client", "vpn"), f"container:{id_of('vpn')}", "name that container by its ID"),
    ],
)
def test_a_container_that_cannot_follow_is_the_reason(client: Member, mode: str, said: str) -> None:
    others = project("near", client=Definition(network_mode=mode))
    with pytest.raises(MachineError, match=said):
        ties.waves(Wave.of(VPN, ["vpn"]), [others, VPN], [client, member("vpn")])
