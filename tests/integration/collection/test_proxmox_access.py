"""Access that the module makes on labs of both releases: what an agent can do with it, what not, drift, its end."""

import re
from collections.abc import Callable, Iterator
from typing import Any

import pytest
import yaml
from ansible_collections.nanny.ops.plugins.module_utils.pve_access import PERMISSIONS, privileges
from ansible_collections.nanny.ops.plugins.module_utils.pve_api import Pve, PveError
from ansible_collections.nanny.ops.plugins.modules.proxmox_access import SPEC, work
from jinja2.nativetypes import NativeEnvironment

from nanny_ops.errors import ProxmoxForbidden, ProxmoxUnauthorized
from nanny_ops.lab.fleet import LabPlan
from nanny_ops.lab.lab import ADMIN_TOKEN, Lab
from nanny_ops.lab.pve.state.access import Grant
from nanny_ops.lab.pve.state.storage import Storage
from nanny_ops.machine.interface.verbs import ProxmoxAccess, ReadProxmox
from nanny_ops.machine.procedure.pve_guest import PveGuest
from nanny_ops.machine.proxmox import backup, guest_agent, power, snapshot, task
from nanny_ops.machine.proxmox.client import Client
from nanny_ops.machine.proxmox.power import Guest
from nanny_ops.machine.proxmox.reader import Reader
from nanny_ops.machine.rehearsal.admission import check_guest
from nanny_ops.protocol.rehearsal import POOL
from tests.support.tree import ROOT

CONTAINER, MACHINE = Guest("pve1", "lxc", 101), Guest("pve1", "qemu", 201)
DAY = 86400
LOOK = ["Datastore.Audit", "Pool.Audit", "Sys.Audit", "VM.Audit"]
SEEING = ["updates", "guest_agents_audit"]
JOBS = ["snapshots", "backups", "power", "machines"]


@pytest.fixture(scope="module", params=["8.4", "9.2"])
def whole_lab(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    plan = LabPlan(nodes=1, guests=6, real=0, version=request.param)
    cache = tmp_path_factory.mktemp("cache")
    with Lab(plan, tmp_path_factory.mktemp("lab"), cache=cache, refusal_delay=0.05, pace=0.02) as made:
        made.cluster.storages["fast"] = Storage("fast", "btrfs", "/srv/fast")
        made.cluster.update(CONTAINER.vmid, rootfs=f"fast:{CONTAINER.vmid}/vm-{CONTAINER.vmid}-disk-0.raw,size=4G")
        yield made


class Cluster:
    """A lab, its administrator, and the module as that one runs it."""

    def __init__(self, lab: Lab) -> None:
        self.lab, self.access = lab, lab.access
        secret = lab.tokens[ADMIN_TOKEN].secret
        self.admin = Pve(lab.nodes[0].url, "root@pam", token_id="lab", token_secret=secret, verify=str(lab.ca_file))

    def have(self, *, now: float | None = None, check: bool = False, **options: Any) -> dict[str, Any]:
        chosen = {name: spec.get("default") for name, spec in SPEC.items()} | {"user": "own@pve", "token": "pve1"}
        at = self.lab.now() if now is None else now
        told: dict[str, Any] = work(chosen | options, self.admin, at, check)
        return told

    def client(self, told: dict[str, Any]) -> ProxmoxAccess:
        token = f"{told['token_id']}={told['secret']}"
        return ProxmoxAccess(url=self.lab.nodes[0].url, token=token, ca_file=str(self.lab.ca_file))

    def read(self, told: dict[str, Any]) -> dict[str, tuple[str, str]]:
        """Return what became of each section of one cycle, with the privilege that was lacking."""
        access = self.client(told)
        with Client(access) as client:
            found = Reader(client).read(ReadProxmox(access=access, seconds=20.0))
        return {one["section"]: (one["state"], one.get("privilege", "")) for one in found.values["facts"]}

    def take(self, role: str, privilege: str) -> None:
        self.access.custom[role] -= {privilege}


@pytest.fixture
def cluster(whole_lab: Lab) -> Iterator[Cluster]:
    made = Cluster(whole_lab)
    yield made
    for token in [name.partition("!")[2] for name in made.access.tokens if name.startswith("own@")]:
        made.have(state="absent", token=token)
    assert "own@pve" not in made.access.users


def test_the_documented_privileges_are_those_that_the_role_grants() -> None:
    page = (ROOT / "docs/reference/ansible.md").read_text()
    rows = re.findall(r"^\| (?:always|`(look|jobs): (\w+)`) \| [^|]+ \| ([^|]+) \| ([^|]+) \|$", page, re.MULTILINE)
    assert {name or "look" for _, name, _, _ in rows} == set(PERMISSIONS)
    variables = ROOT / "ansible/collections/ansible_collections/nanny/ops/roles/proxmox_access/vars/main.yml"
    of_reader = NativeEnvironment().from_string(
        yaml.safe_load(variables.read_text())["proxmox_access_kinds"]["look"]["may"]
    )
    for kind, name, eight, nine in rows:
        may = of_reader.render(proxmox_access_look=[name]) if kind == "look" else [name or "look"]
        for release, cell in (("8.4", eight), ("9.2", eight if nine == "the same" else nine)):
            assert sorted(re.findall(r"`([^`]+)`", cell)) == privileges(may, release), name


def of_release(lab: Lab, nine: str) -> str:
    return "VM.Monitor" if lab.plan.version == "8.4" else nine


def test_check_mode_reports_changes_without_making_them(cluster: Cluster) -> None:
    told = cluster.have(check=True, may=["snapshots"])
    assert told["changed"]
    assert told["changes"][:3] == [
        "create the role NannyLook",
        "create the user own@pve",
        "create the token own@pve!pve1",
    ]
    assert told["diff"]["before"]["roles"] == {}
    assert told["diff"]["after"]["roles"] == {"NannyLook": sorted([*LOOK, "VM.Snapshot"])}
    assert "own@pve" not in cluster.access.users
    assert "NannyLook" not in cluster.access.custom


def test_access_setup_grants_only_read_privileges_and_is_idempotent(cluster: Cluster) -> None:
    made = cluster.have()
    held = cluster.admin.ask("get", "access/permissions", userid=made["token_id"])
    assert set(held) == {"/", "/nodes", "/pool", "/storage", "/vms"}
    assert held["/"] == dict.fromkeys(LOOK, 0)
    assert held["/vms"] == dict.fromkeys(LOOK, 1)
    assert cluster.access.tokens["own@pve!pve1"].privsep
    again = cluster.have()
    assert (again["changes"], again["changed"], again["secret"]) == ([], False, "")
    assert again["diff"]["before"] == again["diff"]["after"]


@pytest.mark.parametrize("guests", [["/vms"], ["/vms/101"]])
def test_rehearsals_may_clone_a_guest_and_destroy_only_the_clone(cluster: Cluster, guests: list[str]) -> None:
    made = cluster.have(may=["rehearsals"], guests=guests)
    assert cluster.have(may=["rehearsals"], guests=guests)["changes"] == []
    with Client(cluster.client(made)) as client:
        check_guest(PveGuest(client, "pve1", CONTAINER.vmid), client.get(f"{CONTAINER.path}/config"))
        name = snapshot.create(client, CONTAINER, "source").name
        begun = client.post(f"{CONTAINER.path}/clone", newid=900_001, snapname=name, pool=POOL)
        task.follow(client, task.Upid.parse(begun), 60)
        client.put("nodes/pve1/lxc/900001/config", net0="name=eth0,bridge=vmbr0,link_down=1")
        task.follow(client, task.Upid.parse(client.delete("nodes/pve1/lxc/900001")), 60)
        snapshot.delete(client, CONTAINER, name)
        with pytest.raises(ProxmoxForbidden, match=r"VM\.Allocate"):
            client.delete(CONTAINER.path, force=1)
    cluster.have(state="absent")
    assert not [role for role in cluster.access.custom if role.startswith("NannyLook")]


def test_read_only_token_is_forbidden_only_the_documented_sections(cluster: Cluster) -> None:
    found = cluster.read(cluster.have())
    forbidden = {section: privilege for section, (state, privilege) in found.items() if state == "forbidden"}
    assert forbidden == {
        "node.updates": "Sys.Modify",
        "guest.backup": "Datastore.AllocateSpace",
        "guest.agent": of_release(cluster.lab, "VM.GuestAgent.Audit|VM.GuestAgent.Unrestricted"),
    }
    assert {state for state, _ in found.values()} <= {"ok", "absent", "forbidden"}


def test_token_with_all_read_options_is_forbidden_only_what_the_helper_reads(cluster: Cluster) -> None:
    made = cluster.have(may=SEEING)
    unread = {section for section, (state, _) in cluster.read(made).items() if state not in {"ok", "absent"}}
    has_audit = "VM.Monitor" not in of_release(cluster.lab, "VM.GuestAgent.Audit")
    assert unread == ({"guest.backup"} if has_audit else {"guest.backup", "guest.agent"})
    roles = cluster.admin.ask("get", "access/permissions", userid=made["token_id"])
    assert [path for path, held in roles.items() if "Sys.Modify" in held] == ["/nodes"]


@pytest.mark.parametrize(
    ("privilege", "section"),
    [("Sys.Audit", "cluster"), ("VM.Audit", "guests"), ("Datastore.Audit", "storages")],
)
def test_missing_read_privilege_is_named(cluster: Cluster, privilege: str, section: str) -> None:
    made = cluster.have()
    cluster.take("NannyLook", privilege)
    state, lacking = cluster.read(made)[section]
    assert (state, lacking) == ("forbidden", privilege)


def protect(api: Client) -> None:
    made = snapshot.create(api, CONTAINER, "tried", "by a test")
    task.follow(api, snapshot.begin_rollback(api, CONTAINER, made.name), 60)
    snapshot.delete(api, CONTAINER, made.name)


def keep(api: Client) -> None:
    backup.dump(api, CONTAINER, "local", may_freeze=True)


def switch(api: Client) -> None:
    power.stop(api, CONTAINER)
    power.start(api, CONTAINER)


def enter(api: Client) -> None:
    assert guest_agent.run(api, MACHINE, ["true"], seconds=20).exit_code == 0


DONE: dict[str, tuple[Callable[[Client], None], tuple[str, ...]]] = {
    "snapshots": (protect, ("VM.Snapshot",)),
    "backups": (keep, ("VM.Backup", "Datastore.AllocateSpace")),
    "power": (switch, ("VM.PowerMgmt",)),
    "machines": (enter, ("VM.GuestAgent.Unrestricted",)),
}


@pytest.mark.parametrize("granted", JOBS)
def test_jobs_can_do_what_was_granted_and_what_is_lacking_is_named(cluster: Cluster, granted: str) -> None:
    made = cluster.have(may=[granted, "power"] if granted == "snapshots" else [granted])
    do, needed = DONE[granted]
    with Client(cluster.client(made)) as api:
        do(api)
        for one in needed:
            cluster.take("NannyLook", lacking := of_release(cluster.lab, one) if "GuestAgent" in one else one)
            with pytest.raises(ProxmoxForbidden) as refused:
                do(api)
            assert lacking in str(refused.value.details["privilege"])
            cluster.have(may=[granted])


@pytest.mark.parametrize("granted", JOBS)
def test_jobs_cannot_do_what_was_not_granted(cluster: Cluster, granted: str) -> None:
    made = cluster.have(may=[one for one in JOBS if one != granted])
    with Client(cluster.client(made)) as api, pytest.raises(ProxmoxForbidden):
        DONE[granted][0](api)


def test_guests_can_be_limited(cluster: Cluster) -> None:
    made = cluster.have(may=["power"], guests=["/vms/102"])
    with Client(cluster.client(made)) as api:
        power.start(api, Guest("pve1", "lxc", 102))
        with pytest.raises(ProxmoxForbidden):
            power.stop(api, CONTAINER)


def test_access_drift_is_reported_and_corrected(cluster: Cluster) -> None:
    made = cluster.have()
    cluster.access.custom["NannyLook"] = frozenset({*LOOK, "Sys.Modify"} - {"Pool.Audit"})
    cluster.access.users["own@pve"].groups = ("admins",)
    cluster.access.tokens["own@pve!pve1"].privsep = False
    cluster.access.grants[:] = [one for one in cluster.access.grants if (one.path, one.who) != ("/nodes", "own@pve")]
    cluster.access.grants.append(Grant("/access", "own@pve!pve1", "PVEUserAdmin", "token"))
    told = cluster.have(check=True)
    assert told["changes"] == [
        "add Pool.Audit to the role NannyLook",
        "remove Sys.Modify from the role NannyLook",
        "remove the user own@pve from the group admins",
        "separate the privileges of the token own@pve!pve1",
        "grant NannyLook on /nodes to own@pve",
        "revoke PVEUserAdmin on /access from own@pve!pve1",
    ]
    mended = cluster.have()
    assert (mended["changes"], mended["secret"]) == (told["changes"], "")
    assert not cluster.have()["changed"]
    with Client(cluster.client(made)) as api:
        assert api.get("version")["release"] == cluster.lab.plan.version


def test_a_secret_is_replaced_when_asked_and_in_time(cluster: Cluster) -> None:
    made = cluster.have(token_days=90)
    assert cluster.access.tokens["own@pve!pve1"].expire - cluster.lab.now() == pytest.approx(90 * DAY, abs=60)
    assert not cluster.have(token_days=90, now=cluster.lab.now() + 59 * DAY)["changed"]
    late = cluster.have(token_days=90, now=cluster.lab.now() + 61 * DAY)
    assert late["changes"][0] == "remove the token own@pve!pve1, it expires too soon"
    asked = cluster.have(token_days=90, rotate=True, now=cluster.lab.now() + 61 * DAY)
    assert len({made["secret"], late["secret"], asked["secret"], ""}) == 4
    with Client(cluster.client(late)) as old, pytest.raises(ProxmoxUnauthorized):
        old.get("version")
    with Client(cluster.client(asked)) as new:
        assert new.get("cluster/status")
    assert cluster.have()["changes"] == ["set when the token own@pve!pve1 expires"]


def test_removing_the_last_token_removes_its_user_and_roles(cluster: Cluster) -> None:
    cluster.have(may=["updates"])
    cluster.have(may=["updates"], token="pve2")
    one = cluster.have(state="absent")
    assert one["changes"] == ["remove the token own@pve!pve1"]
    assert cluster.access.invalid_grants == []
    last = cluster.have(state="absent", token="pve2")
    assert last["changes"][1:] == [
        "remove the user own@pve with its grants",
        "remove the role NannyLook",
        "remove the role NannyLookUpdates",
    ]
    assert not [grant for grant in cluster.access.grants if grant.who.startswith("own@pve")]
    assert cluster.access.custom == {}
    assert not cluster.have(state="absent")["changed"]


def test_permission_error_names_the_missing_privilege(cluster: Cluster) -> None:
    looker = cluster.have()
    poor = Pve(
        cluster.lab.nodes[0].url,
        "own@pve",
        token_id="pve1",
        token_secret=looker["secret"],
        verify=str(cluster.lab.ca_file),
    )
    with pytest.raises(
        PveError, match=r"403 Permission check failed \(/access, Sys.Modify\).* Permissions.Modify on /"
    ):
        poor.ask("post", "access/roles", roleid="Mine", privs="VM.Audit")


@pytest.mark.parametrize(
    ("url", "password", "said"),
    [
        ("http://127.0.0.1:1", "x", "is not a valid API address"),
        ("https://127.0.0.1:1", "x", "No answer from https://127.0.0.1:1"),
        ("", "wrong", "refused the administrator's login"),
    ],
)
def test_invalid_url_or_login_raises_a_descriptive_error(cluster: Cluster, url: str, password: str, said: str) -> None:
    with pytest.raises(PveError, match=said):
        Pve(url or cluster.lab.nodes[0].url, "root@pam", password=password, verify=str(cluster.lab.ca_file))


@pytest.mark.parametrize(("policy", "days"), [({"max-lifetime": 20 * DAY}, 20), ({"require-expiry": 1}, 365)])
def test_token_policy_limits_only_new_tokens(
    cluster: Cluster, monkeypatch: pytest.MonkeyPatch, policy: dict[str, int], days: int
) -> None:
    cluster.have()
    monkeypatch.setattr(cluster.lab.cluster, "token_policy", policy)
    assert not cluster.have()["changed"]
    token = cluster.access.tokens[cluster.have(rotate=True)["token_id"]]
    assert round((token.expire - cluster.lab.now()) / DAY) == days
    assert not cluster.have()["changed"]
    assert cluster.have(now=token.expire - DAY, check=True)["changed"]
