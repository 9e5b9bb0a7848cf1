"""Whatever its container answers, the installer runs only the archive's package on the node, and prints plain text."""

import hashlib
import json
import os
import platform
import signal
from dataclasses import dataclass
from pathlib import Path
from types import SimpleNamespace
from typing import Any, Self

import pytest

from nanny_ops.installer import __main__ as installer
from nanny_ops.installer import backup_copy, node_command, on_node
from nanny_ops.installer import container as container_module
from nanny_ops.installer.control_plane import TLS, ControlPlane
from nanny_ops.installer.host import Host
from nanny_ops.machine.run import ProcessResult
from nanny_ops.protocol.agents import join_script
from nanny_ops.protocol.agents.join_script import Address
from tests.support.programs import need_program
from tests.unit.installer.test_control_plane import Flaky, container  # noqa: F401  a fixture

pytestmark = pytest.mark.process
URL, TOKEN = "https://192.0.2.50:8443", f"nsk_{'a' * 43}"
CA = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n"
#: A command that leaves a mark, and text that would set the window's title, clear it and reverse what follows.
COMMAND, STEERING = "touch marked", "\x1b]0;title\x07\x1b[2J\x9b2J\r\u202e"
#: The agent of the archive, which writes down how it was started.
AGENT = '#!/bin/sh\nprintf "%s\\n" "$@" "$NANNY_JOIN_TOKEN" >joined; cat "$5" >>joined; cat answers/join-output\n'


@dataclass(frozen=True)
class Folder(Flaky):
    """A node whose container is the working directory."""

    def inside(self, _vmid: int) -> Self:
        return self

    def has(self, _program: str) -> bool:
        return True

    def run(self, *argv: str, **options: Any) -> ProcessResult:
        return super().run(*(("true",) if argv[0] == "ln" else argv), **options)


@dataclass(frozen=True)
class Site:
    """The answers of the container, which are files, and the installer."""

    folder: Path
    capsys: pytest.CaptureFixture[str]
    invitation: dict[str, str]

    def answer(self, name: str, content: object) -> None:
        (self.folder / "answers" / name).write_text(content if isinstance(content, str) else json.dumps(content))

    def install(self, *options: str) -> tuple[int, str]:
        code = installer.main(["--source", "bundle", *options])
        said = "".join(self.capsys.readouterr())
        assert said.replace("\n", "").isprintable()
        assert not (self.folder / "marked").exists()
        return code, said

    @property
    def joined(self) -> list[str]:
        file = self.folder / "joined"
        return file.read_text().splitlines() if file.exists() else []


def build_archive(folder: Path) -> dict[str, str]:
    """Put a package and a manifest into the archive; return the package's SHA-256 by its architecture."""
    host = Host({"PATH": os.defpath})
    architecture = host.must("dpkg", "--print-architecture")
    control = f"Package: nanny-agent\nVersion: 9\nArchitecture: {architecture}\nMaintainer: a\nDescription: a\n"
    for name, text in (("DEBIAN/control", control), ("opt/nanny-agent/bin/python", AGENT)):
        (folder / "tree" / name).parent.mkdir(parents=True)
        (folder / "tree" / name).write_text(text)
        (folder / "tree" / name).chmod(0o755)
    (folder / "bundle/packages").mkdir()
    name = f"packages/nanny-agent_9_{architecture}.deb"
    host.must("dpkg-deb", "--nocheck", "--build", "tree", f"bundle/{name}")
    digest = hashlib.sha256((folder / "bundle" / name).read_bytes()).hexdigest()
    manifest = {"files": {name: digest}, "machine": platform.machine(), "version": "9"}
    (folder / "bundle/manifest.json").write_text(json.dumps(manifest))
    return {architecture: digest}


@pytest.fixture
def site(container: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> Site:  # noqa: F811
    need_program("dpkg-deb")
    host = Folder({"PATH": f"{container}/bin:{os.defpath}"})
    node = SimpleNamespace(host=host, names=["pve1"], release="9.2", demand_quorum=lambda: None)
    monkeypatch.setattr(Host, "local", lambda _environ: host)
    monkeypatch.setattr(ControlPlane, "is_installed", lambda _self: False)
    monkeypatch.setattr(os, "geteuid", lambda: 0)
    monkeypatch.setattr(os, "umask", lambda _mask: 0o022)
    monkeypatch.setattr(signal, "signal", lambda *_: None)
    monkeypatch.setattr(on_node, "Node", lambda _host: node)
    monkeypatch.setattr(on_node, "IDENTITY", "identity")
    monkeypatch.setattr(backup_copy, "JOB", "cron/job")
    monkeypatch.setattr(node_command, "COMMANDS", {"node/nanny-ops": "nanny-ops"})
    monkeypatch.setattr(on_node, "POLICY", "policy")
    monkeypatch.setattr(container_module, "find", lambda _node: 100)
    monkeypatch.setattr(container_module, "start", lambda *_: None)
    monkeypatch.setattr(join_script, "UNPACKED", str(container))
    (container / "answers").mkdir()
    (container / "data/nanny-ops.db").touch()
    (container / "control.toml").write_text(f'public_url = "{URL}"\ntls_cert = "{TLS}/cert.pem"\n')
    for program in ("admin", "nanny-ops"):
        (container / "bin" / program).write_text('#!/bin/sh\ncat "answers/$1" && test ! -e "answers/$1-fails"\n')
    address = Address(URL, CA)
    line = join_script.line(address, join_script.script(address, build_archive(container)), TOKEN, ["--cluster"])
    made = Site(container, capsys, {"url": URL, "authority": CA, "token": TOKEN, "line": line})
    made.answer("join", made.invitation)
    made.answer("user", [{"email": "you@example.com", "is_admin": True, "disabled": False}])
    made.answer("db", {"path": "/backup.tar"})
    made.answer("certificate", {"names": [], "sha256": "0" * 64})
    made.answer("--version", "9")
    made.answer("join-output", "pve1 has joined.\n")
    return made


def test_the_archives_package_joins_with_the_containers_data(site: Site) -> None:
    code, said = site.install("--yes")
    assert code == 0
    assert "pve1 has joined." in said
    assert site.invitation["line"] in said
    assert site.joined[7:] == [f"--url={URL}", "--cluster", "--yes", "--allow", "guests", TOKEN, *CA.splitlines()]
    assert list(site.folder.glob("nanny-join.*")) == []


@pytest.mark.parametrize("options", [["--yes"], ["--yes", "--strict"]])
def test_an_unattended_installation_joins_in_the_same_way_with_and_without_strict(
    site: Site, options: list[str]
) -> None:
    assert site.install(*options)[0] == 0
    assert site.joined[8:13] == ["--cluster", "--yes", "--allow", "guests", TOKEN]


def test_another_join_line_is_neither_run_nor_shown(site: Site) -> None:
    site.answer("join", site.invitation | {"line": COMMAND})
    code, said = site.install("--yes")
    assert code == 0
    assert TOKEN in site.joined
    assert COMMAND not in said
    assert "No join command is shown" in said


@pytest.mark.parametrize("field", ["url", "authority", "token"])
@pytest.mark.parametrize(
    "form", [f"{{}}; {COMMAND}", f"{{}}'$({COMMAND})'", f"{{}}\n{COMMAND}", f"{{}}{STEERING}", "-{}"]
)
def test_no_node_joins_with_a_value_of_another_form(site: Site, field: str, form: str) -> None:
    site.answer("join", site.invitation | {field: form.format(site.invitation[field])})
    code, said = site.install("--yes")
    assert code == 1
    assert "answered with no valid" in said
    assert COMMAND not in said
    assert site.joined == []


@pytest.mark.parametrize(
    ("name", "content"),
    [
        ("join", COMMAND),
        ("join", [URL]),
        ("join", {"url": 5}),
        ("user", {"email": "you@example.com"}),
        ("user", [{"email": f"you@example.com{STEERING}", "is_admin": True}]),
        ("db", {"path": f"/backup\nNow run: {COMMAND}"}),
        ("certificate", {"sha256": COMMAND}),
        pytest.param("certificate", "[" * 100_000, id="nested"),
    ],
)
def test_any_other_answer_of_another_form_stops_the_installer(site: Site, name: str, content: object) -> None:
    site.answer(name, content)
    code, said = site.install("--yes")
    assert code == 1
    assert "The control plane answered with" in said
    assert COMMAND not in said
    assert site.joined == []


@pytest.mark.parametrize("setting", ["public_url = 5", f'public_url = "{URL} {COMMAND}"', "data_dir = []"])
def test_settings_of_another_form_stop_the_installer(site: Site, setting: str) -> None:
    (site.folder / "control.toml").write_text(setting)
    code, said = site.install("--yes")
    assert code == 1
    assert "answered with no valid" in said
    assert site.joined == []


def test_errors_and_reports_that_quote_the_container_cannot_steer_the_terminal(site: Site) -> None:
    site.answer("join-output", f"web1{STEERING} has 3 updates\n")
    assert "has 3 updates" in site.install("--yes")[1]
    site.answer("join", f"{STEERING}\nNow run: {COMMAND}")
    site.answer("join-fails", "")
    code, said = site.install("--yes")
    assert code == 1
    assert f"\n  | Now run: {COMMAND}" in said


@pytest.mark.parametrize(("authority", "joins"), [(CA, True), (CA.replace("AAAA", "BBBB"), False), ("", False)])
def test_a_container_gets_no_node_of_another_control_plane_by_claiming_its_address(
    site: Site, monkeypatch: pytest.MonkeyPatch, authority: str, joins: bool
) -> None:
    monkeypatch.setattr(on_node, "AGENT_SETTINGS", "agent.toml")
    monkeypatch.setattr(on_node, "AGENT_CA", "ca.pem")
    for name, text in {"identity": "", "policy": "", "agent.toml": f'url = "{URL}"', "ca.pem": CA}.items():
        (site.folder / name).write_text(text)
    site.answer("join", site.invitation | {"url": "https://192.0.2.66:8443", "authority": authority})
    code, said = site.install()
    assert code == 0
    assert bool(site.joined) == joins
    assert ("has joined another control plane" in said) == (not joins)
