"""Versions in the output of programs. The outputs are model-written, after the formats of those programs."""

import pytest

from nanny_ops.machine.procedure.updaters.version_output import Versions, read
from nanny_ops.protocol.updater import is_same_version

OUTPUTS = {
    "Gitea version 1.22.3 built with GNU Make 4.3, go1.22.8 : bindata, sqlite": "1.22.3",
    "Forgejo version 9.0.1+gitea-1.22.0 (release name 9.0.1)": "9.0.1+gitea-1.22.0",
    "AdGuard Home, version v0.107.52": "v0.107.52",
    "v2.8.4 h1:q3pe0wpBj1OcHFZ3n=": "v2.8.4",
    "Version:      3.1.6\nCodename:     comte\nGo version:   go1.23.2\nOS/Arch:      linux/amd64": "3.1.6",
    "prometheus, version 2.54.1 (branch: HEAD, revision: e6cfa72)\n  go version: go1.22.6": "2.54.1",
    "minio version RELEASE.2024-10-13T13-34-11Z (commit-id=d10b)\nRuntime: go1.22.8": "RELEASE.2024-10-13T13-34-11Z",
    "This is perl 5, version 36, subversion 0 (v5.36.0)": "v5.36.0",
    "nginx version: nginx/1.22.1": "1.22.1",
    "OpenSSH_9.2p1 Debian-2+deb12u6, OpenSSL 3.0.16 11 Feb 2025": "9.2p1",
    "go version go1.22.8 linux/amd64": "go1.22.8",
    'openjdk version "17.0.12" 2024-07-16\nOpenJDK Runtime Environment (build 17.0.12+7)': "17.0.12",
    "Redis server v=7.0.15 sha=00000000:0 malloc=jemalloc-5.3.0": "7.0.15",
    "Node-RED v4.0.5\nNode.js v20.18.0\nLinux 6.8.12-2-pve x64 LE": "v4.0.5",
    "Vaultwarden 1.32.2\nWeb-Vault 2024.6.2": "1.32.2",
    "systemd 252 (252.38-1~deb12u1)": "252.38-1~deb12u1",
    '{"name":"notes","version":"2.0.0-rc.1"}': "2.0.0-rc.1",
    "Warning: Python 3.8 is old\n12:00:01.532 notes 4.2.": "4.2",
    "\N{BYTE ORDER MARK}3f2a9c1": "3f2a9c1",
}


@pytest.mark.parametrize(("output", "version"), OUTPUTS.items())
def test_the_output_of_a_program_gives_its_version_and_a_last_line_the_newest(output: str, version: str) -> None:
    assert read(output.splitlines()) == Versions(version)
    assert read([*output.splitlines(), '"v99.1"', ""]) == Versions(version, "v99.1")


@pytest.mark.parametrize(
    ("core", "web", "newest"), [("v6.0", "v6.1", "v6.0"), ("v6.2", "v6.1", "v6.2"), ("v6.0", "v6.2", "")]
)
def test_an_application_is_current_only_if_all_its_parts_are(core: str, web: str, newest: str) -> None:
    lines = [f"Core version is v6.0 (Latest: {core})", f"Web version is v6.1 (Latest: {web})"]
    assert read(lines) == Versions("v6.0", newest)


@pytest.mark.parametrize(
    ("output", "installed", "line"), [("1.2.3\nnull", "1.2.3", 2), ("Usage: notes", "", 1), ("\nv1.3", "", 1)]
)
def test_a_line_without_a_version_is_named(output: str, installed: str, line: int) -> None:
    found = read(output.splitlines())
    assert (found.installed, found.newest) == (installed, "")
    assert f"line {line}" in found.problem


def test_a_build_has_the_version_of_its_tag_and_not_of_another_build() -> None:
    assert is_same_version("9.0.1+gitea-1.22.0", "v9.0.1")
    assert not is_same_version("v1.30.2+k3s1", "v1.30.2+k3s2")
    assert not is_same_version("2.0-rc1", "2.0")
