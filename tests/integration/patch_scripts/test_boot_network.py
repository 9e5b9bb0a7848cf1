"""A node whose network would not come up is not rebooted, and harmless files raise no alarm.

The interfaces are described in the format of ``ip -o -d link``; one test has real ones. These nodes lack ifupdown2;
``test_boot_ifupdown2.py`` gives the same files to the real program.
"""

import ipaddress
import json
import os
import random
import shutil
import time
from collections.abc import Sequence
from pathlib import Path

import pytest

from nanny_ops.machine.run import run
from nanny_ops.patch_scripts.assembled import FOLDER
from tests.fakes.boot_disk import NEW, OLD, BootDisk
from tests.integration.patch_scripts.test_next_boot import reported
from tests.support.processes import TIME_LIMIT
from tests.support.shells import SHELLS

#: A node is Debian, whose shell is never BusyBox.
NODE_SHELLS = [shell for shell in SHELLS if shell[0] != "busybox"]
FILE, PENDING = "etc/network/interfaces", "etc/network/interfaces.new"
UNIT, ENABLED = "lib/systemd/system/networking.service", "etc/systemd/system/network.target.wants/networking.service"
ADDRESS = "address 192.0.2.10/24; gateway 192.0.2.1"
MAIN = f"auto vmbr0; iface vmbr0 inet static; {ADDRESS}; bridge-ports "
SOUND = MAIN + "eno1; "
OVS = f"auto vmbr0; iface vmbr0 inet static; {ADDRESS}; ovs_type OVSBridge; ovs_ports "
OVS_BOND = (
    "allow-ovs vmbr0; iface vmbr0 inet manual; ovs_type OVSBridge; ovs_ports bond0 admin; "
    f"allow-vmbr0 admin; iface admin inet static; {ADDRESS}; ovs_type OVSIntPort; ovs_bridge vmbr0; "
    "iface bond0 inet manual; ovs_type OVSBond; ovs_bridge vmbr0; ovs_bonds "
)
#: Interfaces as NAME[@PARENT]:KIND:MASTER. The first one has the address and the default route.
PLAIN = "vmbr0:bridge: eno1::vmbr0 eno2::"
BONDED = "vmbr0:bridge: bond0:bond:vmbr0 eno1::bond0 eno2::bond0"
TAGGED = "vmbr0:bridge: eno1.10@eno1:vlan:vmbr0 eno1::"
ON_BRIDGE = "vmbr0.10@vmbr0:vlan: vmbr0:bridge: eno1::vmbr0"
SWITCHED = "vmbr0:openvswitch: ovs-system:openvswitch: eno1::ovs-system"
SWITCHED_BOND = f"admin:openvswitch: {SWITCHED} eno2::ovs-system"
GUESTS = f"{PLAIN} vmbr1:bridge: eno3::vmbr1 tap100i0:tun:vmbr1"
VLAN_AWARE = f"auto vmbr0.10; iface vmbr0.10 inet static; {ADDRESS}; iface vmbr0 inet manual; bridge-ports "
SECOND = "auto vmbr1; iface vmbr1 inet manual; bridge-ports "

HARMLESS = {
    "removed cards": (PLAIN, SOUND + "iface enp9s0 inet manual; auto enp8s0; iface enp8s0 inet manual"),
    "a removed card with an address": (PLAIN, SOUND + "auto enp8s0; iface enp8s0 inet static; address 10.0.0.1/24"),
    "hotplug": (PLAIN, SOUND + "allow-hotplug usb0; iface usb0 inet dhcp"),
    "a hotplug uplink": ("eno1::", "allow-hotplug eno1; iface eno1 inet dhcp"),
    "a card in a VM": (f"{PLAIN} vmbr1:bridge: tap100i0:tun:vmbr1", SOUND + SECOND + "enp5s0"),
    "no ports": (f"{PLAIN} vmbr1:bridge: tap100i0:tun:vmbr1", SOUND + SECOND + "none"),
    "a router in a guest": ("vmbr0:bridge: tap100i0:tun:vmbr0", MAIN + "none"),
    "one of two ports": (PLAIN, MAIN + "eno9 eno1"),
    "one of two slaves": (BONDED, MAIN + "bond0; iface bond0 inet manual; bond-slaves eno1 eno9"),
    "bond-master": (BONDED, MAIN + "bond0; iface bond0 inet manual; bond-slaves none; iface eno1; bond-master bond0"),
    "a VLAN port": (TAGGED, MAIN + "eno1.10"),
    "a new VLAN port": (PLAIN, MAIN + "eno1.20"),
    "a named VLAN": (TAGGED, MAIN + "office; iface office inet manual; vlan-id 10; vlan-raw-device eno1"),
    "a VLAN on the bridge": (ON_BRIDGE, VLAN_AWARE + "eno1"),
    "the address moves to a VLAN": (PLAIN, VLAN_AWARE + "eno1"),
    "the address moves to a bridge": ("eno1::", SOUND + "iface eno1 inet manual"),
    "an alternative name": (PLAIN, MAIN + "alt-eno1"),
    "regex": (PLAIN, MAIN + "regex eno.*"),
    "glob": (PLAIN, MAIN + "glob eno1-4"),
    "a template": (PLAIN, "% for port in ports:; " + MAIN + "${port}; % endfor"),
    "comments": (PLAIN, "# a path\\; " + MAIN + "eno1 # was eno9; #bridge-ports eno9"),
    "continuation": (PLAIN, MAIN + "eno9 \\; eno1"),
    "two families": (PLAIN, SOUND + "iface vmbr0 inet6 static; address 2001:db8::2/64; auto vmbr0:1; iface vmbr0:1"),
    "a netmask": (PLAIN, SOUND.replace("/24", "; netmask 255.255.255.0")),
    "a gateway with a metric": (PLAIN, SOUND.replace(".2.1;", ".2.1 metric 5;")),
    "an invalid address of a removed card": (PLAIN, SOUND + "auto eno8; iface eno8 inet static; address 10.0.0.300/8"),
    "a port of an entry that is not started": (PLAIN, SOUND + "iface vmbr1 inet manual; bridge-ports eno1"),
    "a VLAN beside a port": (PLAIN, SOUND + "auto office; iface office; vlan-id 10; vlan-raw-device eno1"),
    "a port from a command": (PLAIN, MAIN + "up0; pre-up ip link add up0 link eno1 type macvlan"),
    "a port added by a command": (PLAIN, MAIN + "none; post-up ip link set eno1 master vmbr0"),
    "VXLAN": (GUESTS, SOUND + SECOND + "vxlan_a; iface vxlan_a; vxlan-id 5"),
    "OVS": (SWITCHED, OVS + "eno1; iface eno1 inet manual; ovs_type OVSPort; ovs_bridge vmbr0"),
    "an OVS bond": (SWITCHED_BOND, OVS_BOND + "eno1 eno9"),
    "an unused OVS bridge": (
        f"{SWITCHED} vmbr1:openvswitch:",
        OVS + "eno1; auto vmbr1; iface vmbr1; ovs_type OVSBridge; ovs_ports eno9",
    ),
    "interfaces of other programs": (f"wg0:wireguard: {PLAIN} docker0:bridge: veth12ab:veth:docker0", SOUND),
    "sources that match nothing": (PLAIN, SOUND + "source /etc/network/interfaces.d/*; source interfaces"),
}
#: Also the name of the problem, and a part of its text.
HARMFUL = {
    "a bridge": (PLAIN, MAIN + "eno9", "vmbr0", "builds it on eno9, which"),
    "a bond": (BONDED, MAIN + "bond0; auto bond0; iface bond0; bond-slaves eno8 eno9", "vmbr0", "eno8, eno9"),
    "a bond without its entry": (BONDED, MAIN + "bond0", "vmbr0", "on bond0"),
    "a VLAN port": (TAGGED, MAIN + "eno9.10", "vmbr0", "eno9"),
    "a named VLAN": (TAGGED, MAIN + "office; iface office; vlan-raw-device eno9", "vmbr0", "eno9"),
    "a VLAN on the bridge": (ON_BRIDGE, VLAN_AWARE + "eno9", "vmbr0.10", "eno9"),
    "a card": ("eno1::", f"auto eno9; iface eno9 inet static; {ADDRESS}", "eno9", "configures eno9"),
    "a card with DHCP": ("eno1::", "auto eno9; iface eno9 inet dhcp", "eno9", "configures eno9"),
    "a bridge that was never up": ("eno1::", MAIN + "eno9", "vmbr0", "eno9"),
    "the bridge of guests": (GUESTS, SOUND + SECOND + "eno9", "vmbr1", "eno9"),
    "OVS": (SWITCHED, OVS + "eno9", "vmbr0", "eno9"),
    "an OVS bond": (SWITCHED_BOND, OVS_BOND + "eno8 eno9", "admin", "eno8, eno9"),
    "no auto": (PLAIN, SOUND.removeprefix("auto vmbr0; "), "vmbr0", "'auto vmbr0'"),
    "no port": (PLAIN, MAIN + "none", "vmbr0", "no port"),
    "no address": (PLAIN, "auto vmbr0; iface vmbr0 inet manual; bridge-ports eno1", "vmbr0", "no address"),
    "an invalid netmask": (PLAIN, SOUND.replace("/24", "; netmask 255.0.255.0"), "vmbr0", "netmask 255.0.255.0"),
    "an invalid second address": (PLAIN, SOUND + "iface vmbr0 inet6 static; address 2001:db8:::2/64", "vmbr0", ":::2"),
    "a port of a bond too": (PLAIN, SOUND + "auto bond0; iface bond0; bond-slaves eno1 eno2", "vmbr0", "to bond0"),
    "an empty file": (PLAIN, "", "vmbr0", "no entry"),
    "a port in a comment": (PLAIN, MAIN + "eno9 # eno1", "vmbr0", "eno9"),
}


def lines(text: str) -> str:
    return text.replace("; ", "\n") + "\n"


def node(folder: Path, interfaces: str, text: str) -> BootDisk:
    """Return a node with these interfaces and this file. The MAC address of an interface ends in its position."""
    disk, listed = BootDisk(folder), ""
    disk.kernel(OLD)
    disk.write("etc/pve/.version")
    disk.write("proc/stat", f"btime {int(time.time()) - 1000}\n")
    disk.write(UNIT)
    disk.link(ENABLED, f"/{UNIT}")
    disk.write(FILE, lines(text))
    for number, (name, kind, master) in enumerate(word.split(":") for word in interfaces.split()):
        listed += f"{number + 2}: {name}: <UP> mtu 1500 {master and f'master {master} '}state UP qlen 1000"
        listed += f"\\    link/ether 02:00:00:00:00:0{number} brd ff:ff:ff:ff:ff:ff promiscuity 0 "
        details = (kind, master and "bridge_slave state forwarding", "" if kind else f"altname alt-{name}")
        listed += "".join(f"\\    {detail} " for detail in details if detail) + "\n"
    main = interfaces.partition(":")[0].partition("@")[0]
    answers = {
        "-o -d link show": listed,
        "-o address show scope global": f"2: {main}    inet 192.0.2.10/24 scope global {main}\\  valid_lft forever\n",
        "-4 route show default": f"default via 192.0.2.1 dev {main} proto kernel onlink\n",
        "-6 route show default": "",
    }
    for words, answer in answers.items():
        (folder / words).write_text(answer)
    disk.program("ip", f'exec cat "{folder}/$*"')
    return disk


@pytest.mark.parametrize("case", HARMLESS)
def test_a_harmless_file_does_not_prevent_the_reboot(tmp_path: Path, case: str) -> None:
    disk = node(tmp_path, *HARMLESS[case])
    assert [disk.problems(shell) for shell in NODE_SHELLS] == [{}] * len(NODE_SHELLS)


@pytest.mark.parametrize("case", HARMFUL)
def test_a_harmful_file_is_named_with_its_interface(tmp_path: Path, case: str) -> None:
    interfaces, text, name, words = HARMFUL[case]
    disk = node(tmp_path, interfaces, text)
    for shell in NODE_SHELLS:
        found = disk.problems(shell)
        assert list(found) == [name]
        assert words in found[name]
        assert f"/{FILE} " in found[name]


@pytest.mark.parametrize("shell", NODE_SHELLS, ids=lambda words: words[0])
def test_bom_and_crlf_change_nothing(tmp_path: Path, shell: Sequence[str]) -> None:
    disk = node(tmp_path, PLAIN, "")
    for port, names in (("eno1", []), ("eno9", ["vmbr0"])):
        disk.write(FILE, "\ufeff" + lines(f"{MAIN}\\; {port}").replace("\n", "\r\n"))
        assert list(disk.problems(shell)) == names


@pytest.mark.parametrize("line", ["source /etc/network/interfaces.d/*", "source-directory interfaces.d"])
def test_included_files_are_read(tmp_path: Path, line: str) -> None:
    disk = node(tmp_path, PLAIN, line)
    disk.write(f"{FILE}.d/main", lines(SOUND))
    assert disk.problems() == {}
    disk.write(f"{FILE}.d/main", lines(MAIN + "eno9"))
    assert f"/{FILE}.d/main builds it on eno9" in disk.problems()["vmbr0"]


@pytest.mark.parametrize(
    ("text", "name", "words"),
    [
        (MAIN + "eno9; " + SECOND + "eno3", "vmbr0", "eno9"),
        (SOUND, "vmbr1", "Guests use the bridge vmbr1"),
        (SECOND + "eno3", "vmbr0", "no entry"),
        (SOUND.replace("gateway", "#") + SECOND + "eno3", "vmbr0", "no gateway"),
    ],
)
def test_a_pending_file_that_breaks_the_network(tmp_path: Path, text: str, name: str, words: str) -> None:
    disk = node(tmp_path, GUESTS, SOUND + SECOND + "eno3")
    disk.write(PENDING, lines(text))
    ((found, sentences),) = disk.problems().items()
    assert found == name
    assert all(part in sentences for part in (words, "interfaces.new", "revert the pending changes"))


def test_a_pending_file_may_repair_the_network_and_remove_an_unused_bridge(tmp_path: Path) -> None:
    disk = node(tmp_path, f"{PLAIN} vmbr1:bridge: eno3::vmbr1", MAIN + "eno9; " + SECOND + "eno3")
    disk.write(PENDING, lines(SOUND))
    assert disk.problems() == {}


def test_pinned_names_take_effect_at_the_boot(tmp_path: Path) -> None:
    disk = node(tmp_path, f"{PLAIN} office:bridge: eno1.5@eno1:vlan:office", SOUND + "source interfaces.d/*")
    disk.write(f"{FILE}.d/sdn", lines("auto office; iface office; bridge_ports eno1.5"))
    link = "[Match]\nMACAddress=02:00:00:00:00:{}\nType=ether\n\n[Link]\nName=nic0\n"
    disk.write("usr/local/lib/systemd/network/50-pve-nic0.link", link.format("01"))
    assert "eno1 (nic0 after the boot)" in disk.problems()["vmbr0"]
    disk.write(PENDING, lines(MAIN + "nic0; source interfaces.d/*"))
    assert [disk.problems(shell) for shell in NODE_SHELLS] == [{}] * len(NODE_SHELLS)
    disk.write("usr/local/lib/systemd/network/50-pve-nic0.link", link.format("99"))  # a card that was replaced
    assert "nic0" in disk.problems()["vmbr0"]


def test_the_service_must_start_unless_another_one_configures_the_network(tmp_path: Path) -> None:
    disk = node(tmp_path, PLAIN, SOUND)
    (disk.root / UNIT).unlink()
    assert "apt install ifupdown2" in disk.problems()["network"]
    disk.write(UNIT)
    (disk.root / ENABLED).unlink()
    assert "is disabled. Run 'systemctl enable networking'" in disk.problems()["network"]
    disk.link("etc/systemd/system/networking.service", "/dev/null")
    disk.link("etc/systemd/system/multi-user.target.wants/systemd-networkd.service", "/lib/unit")
    assert "systemctl unmask networking" in disk.problems()["network"]
    disk.write("etc/systemd/network/10-vmbr0.network")
    assert disk.problems() == {}


def test_what_cannot_be_read_is_a_problem(tmp_path: Path) -> None:
    disk = node(tmp_path, PLAIN, SOUND + "source interfaces.d/*")
    disk.link(f"{FILE}.d/storage", "/proc/self/mem")  # not even root can read its beginning
    assert f"/{FILE}.d/storage cannot be read" in disk.problems()["network"]
    (disk.root / FILE).unlink()
    assert "no entry" in disk.problems()["vmbr0"]
    disk.program("ip", "exit 1")
    assert "cannot be listed" in disk.problems()["network"]


@pytest.mark.parametrize(("family", "expected"), [("-4", ["network"]), ("-6", [])])
def test_unreadable_routes_are_a_problem_only_for_ipv4(tmp_path: Path, family: str, expected: list[str]) -> None:
    disk = node(tmp_path, PLAIN, SOUND)
    (tmp_path / f"{family} route show default").unlink()
    assert list(disk.problems()) == expected


@pytest.mark.parametrize(("accepted", "left"), [("vmbr1", ["vmbr0"]), ("network", [])])
def test_a_problem_can_be_accepted(tmp_path: Path, accepted: str, left: list[str]) -> None:
    disk = node(tmp_path, GUESTS, MAIN + "eno8; " + SECOND + "eno9")
    disk.write("etc/nanny-ops/next-boot-ignore", accepted)
    assert list(disk.problems()) == left


def test_an_accepted_problem_does_not_hide_that_of_the_main_interface(tmp_path: Path) -> None:
    disk = node(tmp_path, GUESTS, MAIN + "none; " + SECOND + "eno9")
    disk.write("etc/nanny-ops/next-boot-ignore", "vmbr1")
    assert list(disk.problems()) == ["vmbr0"]


def test_only_nodes_are_checked(tmp_path: Path) -> None:
    disk = node(tmp_path, PLAIN, MAIN + "eno9")
    shutil.rmtree(disk.root / "etc/pve")
    assert disk.problems() == {}


@pytest.mark.parametrize("plan", ["", f"proxmox-kernel-{NEW}-signed\t\t1\n"])
def test_a_dry_run_shows_the_problem(tmp_path: Path, plan: str) -> None:
    (caution,) = reported(node(tmp_path, PLAIN, MAIN + "eno9"), "report_next_boot", plan)
    assert (caution.code, caution.subject) == ("next_boot", "vmbr0")


def test_with_the_real_ip_in_a_network_namespace(tmp_path: Path) -> None:
    disk = node(tmp_path, PLAIN, SOUND)
    (tmp_path / "bin/ip").unlink()
    unshare = ("unshare", "--map-root-user", "--net")
    if run([*unshare, "ip", "link", "add", "type", "bridge"], timeout=TIME_LIMIT).exit_code:
        pytest.skip("no bridge can be made in a network namespace")
    setup = """ip link add vmbr0 up type bridge; ip link add eno1 up master vmbr0 type veth peer name switch
        ip link property add dev eno1 altname enp1s0; ip link set switch up
        ip address add 192.0.2.10/24 dev vmbr0; ip route add default via 192.0.2.1; exec dash "$@" """
    for port, names in (("eno1", []), ("enp1s0", []), ("eno9", ["vmbr0"]), ("none", ["vmbr0"])):
        disk.write(FILE, lines(MAIN + port))
        assert list(disk.problems(("dash", "-c", 'exec "$@"', "sh", *unshare, "dash", "-ec", setup, "sh"))) == names


def test_a_route_from_a_router_advertisement_needs_no_entry(tmp_path: Path) -> None:
    disk = node(tmp_path, GUESTS, SOUND.replace("gateway", "#") + SECOND + "eno3")
    (tmp_path / "-4 route show default").write_text("")
    (tmp_path / "-6 route show default").write_text("default via fe80::1 dev vmbr1 proto ra metric 1024\n")
    assert disk.problems() == {}


def is_address(text: str) -> bool:
    try:
        ipaddress.ip_interface(text)
    except ValueError:
        return False
    return True


def test_an_address_is_valid_if_python_accepts_it(tmp_path: Path) -> None:
    chance, texts = random.Random(1), []
    sound = ("192.0.2.10/24", "10.0.0.255", "2001:db8::2/64", "::1", "fd00::", "1:2:3:4:5:6:7:8/128", "::ffff:10.0.0.1")
    for _ in range(3000):
        text = chance.choice(sound)
        for _ in range(chance.randrange(3)):
            at = chance.randrange(len(text) + 1)
            text = text[:at] + chance.choice(["", *"0139afg.:/", "::"]) + text[at + chance.randrange(2) :]
        texts.append(text)
    (tmp_path / "lines").write_text("".join(f"next address {text}\n" for text in texts))
    script = f""". {FOLDER}/boot_network.sh; awk "$awk_values"'{{ print is_valid($2) }}' {tmp_path}/lines"""
    answers = BootDisk(tmp_path).shell(script).split()
    assert [text for text, answer in zip(texts, answers, strict=True) if (answer == "1") != is_address(text)] == []


APPLIED_SDN = {
    "zones": [{"zone": "office", "type": "vlan", "bridge": "vmbr0"}],
    "controllers": [],
    "fabrics/all": {"fabrics": [], "nodes": []},
    "vnets": [{"vnet": "sales", "zone": "office", "alias": '"state":"new"'}],
    "vnets/sales/subnets": [{"subnet": "office-10.0.0.0-24", "vnet": "sales"}],
}
SDN_UNIT = "etc/systemd/system/multi-user.target.wants/pve-sdn-commit.service"


def sdn_node(folder: Path, changed: dict[str, object]) -> BootDisk:
    """Return a node whose pvesh has these answers; it fails for a path whose answer is None."""
    disk = node(folder, PLAIN, SOUND)
    disk.link(SDN_UNIT, "/lib/unit")
    os.utime(disk.write("etc/pve/sdn/.running-config"), (1, 1))
    disk.write("etc/pve/sdn/subnets.cfg")
    for path, answer in (APPLIED_SDN | changed).items():
        if answer is not None:
            disk.write(f"api/get /cluster/sdn/{path} --pending 1 --output-format json", json.dumps(answer))
    disk.program("pvesh", f'exec cat "{disk.root}/api/$*"')
    return disk


@pytest.mark.parametrize("path", APPLIED_SDN)
@pytest.mark.parametrize("state", ["new", "changed", "deleted"])
def test_a_pending_change_of_the_sdn_is_a_problem(tmp_path: Path, path: str, state: str) -> None:
    pending = [{"state": state, "pending": {}}]
    disk = sdn_node(tmp_path, {path: {"fabrics": [], "nodes": pending} if path == "fabrics/all" else pending})
    assert "Apply or revert them" in disk.problems()["sdn"]
    assert [(one.code, one.subject) for one in reported(disk, "report_next_boot")] == [("next_boot", "sdn")]


@pytest.mark.parametrize("path", APPLIED_SDN)
def test_an_sdn_that_cannot_be_listed_is_a_problem(tmp_path: Path, path: str) -> None:
    assert f"pvesh get /cluster/sdn/{path} " in sdn_node(tmp_path, {path: None}).problems()["sdn"]


def test_an_applied_sdn_is_no_problem(tmp_path: Path) -> None:
    assert sdn_node(tmp_path, {}).problems() == {}


def test_an_sdn_is_not_listed_if_the_boot_commits_nothing(tmp_path: Path) -> None:
    disk = sdn_node(tmp_path, {"zones": None})
    (disk.root / SDN_UNIT).unlink()  # as on Proxmox VE 8
    assert disk.problems() == {}
    disk.link(SDN_UNIT, "/lib/unit")
    (disk.root / "etc/pve/sdn/.running-config").unlink()
    assert list(disk.problems()) == ["sdn"]
    shutil.rmtree(disk.root / "etc/pve/sdn")
    assert disk.problems() == {}
