"""The check of the next boot reads the network's files as the real ifupdown2 does."""

import json
from pathlib import Path

import pytest

from tests.fakes.boot_disk import BootDisk
from tests.integration.patch_scripts.test_boot_network import (
    FILE,
    HARMFUL,
    HARMLESS,
    MAIN,
    PENDING,
    PLAIN,
    SOUND,
    lines,
    node,
)
from tests.support import ifupdown2
from tests.support.ifupdown2 import isolated

pytestmark = pytest.mark.lxc

WORKING = b"""auto lo
iface lo inet loopback

iface eno1 inet manual

auto vmbr0
iface vmbr0 inet static
    address 192.0.2.10/24
    gateway 192.0.2.1
    bridge-ports eno1
"""
CARD = "ip link add eno1 type veth peer name switch; ip link set switch up\n"
#: The network of the working file.
RUNNING = f"""{CARD}ip link add vmbr0 up type bridge; ip link set eno1 up master vmbr0
ip address add 192.0.2.10/24 dev vmbr0; ip route add default via 192.0.2.1"""
EVERYTHING = {"bridge", "port", "address", "route"}
#: The file, what the boot lacks with it, the name of the problem, and a part of its text.
EDITS = {
    "a comment after the address": (WORKING.replace(b"/24", b"/24 # office"), {"address"}, "vmbr0", "/24 # office"),
    "a comment after the gateway": (WORKING.replace(b".2.1\n", b".2.1 # router\n"), {"route"}, "vmbr0", "its gateway"),
    "auto below the entry": (WORKING.replace(b"auto vmbr0\n", b"") + b"auto vmbr0\n", EVERYTHING, "vmbr0", "above"),
    "Latin-1 in a comment": ("# Büro\n".encode("latin-1") + WORKING, EVERYTHING, "network", "not UTF-8"),
    "a backslash after a comment": (WORKING.replace(b"auto v", b"# C:\\\nauto v"), EVERYTHING, "vmbr0", "backslash"),
    "an invalid address": (WORKING.replace(b".10/", b".300/"), {"address"}, "vmbr0", "192.0.2.300/24"),
    "a port of two bridges": (
        WORKING + b"auto vmbr1\niface vmbr1 inet manual\n    bridge-ports eno1\n",
        {"port"},
        "vmbr0",
        "also gives to vmbr1",
    ),
}
#: Forms that are harmless only with the older ifupdown.
OLDER = {"comments", "sources that match nothing"}


def real_node(folder: Path, content: bytes) -> BootDisk:
    disk = node(folder, PLAIN, "")
    (folder / "bin/ip").unlink()
    disk.write(FILE, content)
    ifupdown2.install(disk)
    return disk


def lacking_after_boot(disk: BootDisk) -> set[str]:
    """Run ``ifup -a`` in a network that has only the card."""
    script = '"$NANNY_ROOT/sbin/ifup" -a >/dev/null 2>&1; ip -j address; ip -j route show default'
    listed, routes = map(json.loads, disk.shell(script, isolated(CARD)).splitlines())
    links = {link["ifname"]: link for link in listed}
    has = {
        "bridge": "vmbr0" in links,
        "port": links["eno1"].get("master") == "vmbr0",
        "address": any(one["local"] == "192.0.2.10" for one in links.get("vmbr0", {}).get("addr_info", ())),
        "route": bool(routes),
    }
    return {name for name, is_there in has.items() if not is_there}


@pytest.mark.parametrize("comment", ["", "# Büro, 100 % sure\n"], ids=["plain", "UTF-8"])
def test_the_working_file_comes_up_and_passes(tmp_path: Path, comment: str) -> None:
    disk = real_node(tmp_path, comment.encode() + WORKING)
    assert lacking_after_boot(disk) == set()
    assert disk.problems(isolated(RUNNING)) == {}


@pytest.mark.parametrize("edit", EDITS)
def test_an_edit_with_which_ifup_fails_is_a_problem(tmp_path: Path, edit: str) -> None:
    content, lacking, name, words = EDITS[edit]
    disk = real_node(tmp_path, content)
    assert lacking <= lacking_after_boot(disk)
    found = disk.problems(isolated(RUNNING))
    assert list(found) == [name]
    assert words in found[name]
    disk.write(FILE, WORKING)
    disk.write(PENDING, content)
    assert "interfaces.new" in disk.problems(isolated(RUNNING))[name]


@pytest.mark.parametrize("case", [case for case in HARMLESS if case not in OLDER])
def test_a_harmless_file_passes(tmp_path: Path, case: str) -> None:
    disk = node(tmp_path, *HARMLESS[case])
    ifupdown2.install(disk)
    assert disk.problems(isolated()) == {}


@pytest.mark.parametrize("case", [case for case in HARMFUL if case != "a port in a comment"])
def test_a_harmful_file_is_named_with_its_interface(tmp_path: Path, case: str) -> None:
    interfaces, text, name, words = HARMFUL[case]
    disk = node(tmp_path, interfaces, text)
    ifupdown2.install(disk)
    found = disk.problems(isolated())
    assert list(found) == [name]
    assert words in found[name]


def test_an_included_file_is_named(tmp_path: Path) -> None:
    disk = real_node(tmp_path, f"source /{FILE}.d/*\n".encode())
    disk.write(f"{FILE}.d/old/main", "")
    disk.write(f"{FILE}.d/main", lines(SOUND))
    assert disk.problems(isolated(RUNNING)) == {}
    disk.write(f"{FILE}.d/main", lines(MAIN + "eno9"))
    assert f"/{FILE}.d/main builds it on eno9" in disk.problems(isolated(RUNNING))["vmbr0"]
    disk.write(f"{FILE}.d/main", lines(SOUND))
    disk.link(f"{FILE}.d/storage", "/proc/self/mem")  # not even root can read its beginning
    assert f"/{FILE}.d/storage cannot be read" in disk.problems(isolated(RUNNING))["network"]


def test_a_failure_of_ifquery_is_a_problem(tmp_path: Path) -> None:
    disk = real_node(tmp_path, WORKING)
    (disk.root / "etc/network/ifupdown2/ifupdown2.conf").unlink()
    assert "ifquery has failed" in disk.problems(isolated(RUNNING))["network"]


def test_the_check_runs_no_hook_and_leaves_the_network_alone(tmp_path: Path) -> None:
    touch = f"touch {tmp_path}/ran"
    disk = real_node(tmp_path, WORKING.replace(b".10/", b".11/") + f"    pre-up {touch}\n".encode())
    disk.write("etc/network/if-pre-up.d/hook", f"#!/bin/sh\n{touch}\n").chmod(0o755)
    state = "{ ip -4 address show vmbr0 | grep inet; ip -4 route; ls /sys/class/net /sys/class/net/vmbr0/brif; }"
    assert disk.problems(isolated(f'{RUNNING}\n{state} >/run/old; dash "$@"; {state} | cmp - /run/old; exit')) == {}
    assert not (tmp_path / "ran").exists()


@pytest.mark.parametrize("code", ["<% import os %>", "# 100% ${1 + 1}", "% if True:\n% endif"])
def test_a_template_is_not_given_to_ifquery(tmp_path: Path, code: str) -> None:
    disk = real_node(tmp_path, WORKING + f"source /{FILE}.d/*\n".encode())
    disk.write(f"{FILE}.d/template", f"{code}\n")
    (disk.root / "etc/network/ifupdown2/ifupdown2.conf").unlink()  # so that any call of ifquery would be reported
    assert disk.problems(isolated(RUNNING)) == {}
