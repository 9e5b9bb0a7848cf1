"""The plan says which name server and proxy the container gets and what will not work, and it gets those."""

import os
from contextlib import nullcontext
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest

from nanny_ops.installer import backup_copy, bundle, container, node_command, on_node, uplink
from nanny_ops.installer.control_plane import ControlPlane, Installed
from nanny_ops.installer.host import Host
from nanny_ops.installer.options import Options
from nanny_ops.installer.terminal import Terminal
from nanny_ops.lab.pve.state.storage import Volume
from nanny_ops.machine.run import ProcessResult
from tests.unit.installer.test_container import DEBIAN_12, Amd64, Pretended
from tests.unit.lab.pve.pretended import asking

PROXY, WITH_PASSWORD = "http://192.0.2.8:3128", "http://me:s3cret@192.0.2.8:3128"


@dataclass(frozen=True)
class Recording(Amd64):
    """Keeps each other command with its input, also those for a container."""

    commands: dict[tuple[str, ...], bytes] = field(default_factory=dict)

    def run(self, *argv: str, **options: Any) -> ProcessResult:
        if argv[0] in ("dpkg", "apt-config"):
            return super().run(*argv)
        self.commands[argv] = options.get("stdin") or b""
        return ProcessResult(argv=argv, exit_code=0, stdout=b"", stderr=b"")


@dataclass
class Result:
    """What an installation has printed, and what it has given to 'pct create', apt and the control plane."""

    printed: str = ""
    nameserver: str = ""
    for_apt: str = ""
    for_advisories: str | None = None


@dataclass(frozen=True)
class Installer:
    """Installs on a pretended node, up to the control plane's own steps."""

    monkeypatch: pytest.MonkeyPatch
    capsys: pytest.CaptureFixture[str]

    def __call__(self, dns: str = "192.0.2.1", datacenter: str = "", apt: str = "", **given: Any) -> Result:
        asked, host, result = asking("8.4"), Recording({}, apt_config=apt), Result()
        volume = Volume(f"local:vztmpl/{DEBIAN_12}", "vztmpl", "tzst", 1, 0)
        asked.api.cluster.storages["local"].volumes["pve1"] = [volume]
        servers = {f"dns{place}": server for place, server in enumerate(dns.split(), start=1)}
        answers = {"/nodes/pve1/dns": servers, "/cluster/options": {"http_proxy": datacenter} if datacenter else {}}

        def install(_plane: ControlPlane, _files: None, wanted: Options, _terminal: Terminal) -> Installed:
            result.for_advisories = wanted.proxy
            return Installed("1", "https://192.0.2.50:8443", wanted.email)

        self.monkeypatch.setattr(on_node, "Node", lambda _: Pretended(host, asked, answers=answers))
        self.monkeypatch.setattr(bundle, "opened", lambda *_: nullcontext(Mock()))
        self.monkeypatch.setattr(ControlPlane, "invite", lambda *_: None)
        self.monkeypatch.setattr(container, "start", lambda *_: None)
        self.monkeypatch.setattr(backup_copy, "set_up", lambda *_: None)
        self.monkeypatch.setattr(node_command, "set_up", lambda *_: True)
        self.monkeypatch.setattr(ControlPlane, "install", install)
        on_node.install(host, Options(Path(), yes=True, email="a@example.com", no_join=True, **given), Terminal(False))
        result.printed = self.capsys.readouterr().out
        (create,) = (argv for argv in host.commands if argv[:2] == ("pct", "create"))
        result.nameserver = create[create.index("--nameserver") + 1] if "--nameserver" in create else ""
        result.for_apt = b"".join(host.commands.values()).decode()
        assert "s3cret" not in f"{result.printed} {list(host.commands)}"
        return result


@pytest.fixture
def install(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> Installer:
    return Installer(monkeypatch, capsys)


def test_an_ordinary_node_needs_no_setting_and_no_warning(install: Installer) -> None:
    result = install()
    assert "Name server  192.0.2.1, as on the node" in result.printed
    assert "Warning" not in result.printed
    assert "Proxy" not in result.printed
    assert (result.nameserver, result.for_apt, result.for_advisories) == ("", "", "")


@pytest.mark.parametrize("dns", ["100.100.100.100", "127.0.0.53 ::1", ""])
def test_a_name_server_that_only_the_node_reaches_is_warned_of_and_can_be_replaced(
    install: Installer, dns: str
) -> None:
    assert "it resolves no names" in install(dns).printed
    result = install(dns, nameserver=("192.0.2.53", "192.0.2.54"))
    assert result.nameserver == "192.0.2.53 192.0.2.54"
    assert "Warning" not in result.printed


def test_of_several_name_servers_the_container_gets_those_that_it_reaches(install: Installer) -> None:
    result = install("127.0.0.1 192.0.2.1")
    assert result.nameserver == "192.0.2.1"
    assert "Warning" not in result.printed


def test_a_fixed_address_without_a_gateway_is_warned_of(install: Installer) -> None:
    assert "reaches only 198.51.100.0/24" in install(address="198.51.100.5/24").printed
    bridge = {"iface": "vmbr1", "type": "bridge", "cidr": "198.51.100.1/24"}
    routed = Pretended(Amd64({}), asking("8.4"), (bridge,)).network(Options(Path(), address="198.51.100.5"))
    assert "Give --gateway 198.51.100.1 if the node routes" in routed.warnings()[0]


@pytest.mark.parametrize(
    ("given", "for_apt", "for_advisories", "said"),
    [
        ({"datacenter": f"{PROXY}/"}, PROXY, PROXY, f"{PROXY}, from the datacenter's options; for the container's"),
        ({"proxy_of_shell": "192.0.2.8:3128"}, PROXY, PROXY, "Mail, webhooks and calendars do not use the proxy"),
        ({"apt": f"Acquire::http::Proxy {PROXY}\nAcquire::http::Proxy::a DIRECT"}, PROXY, "", "serve only packages"),
        ({"datacenter": WITH_PASSWORD}, WITH_PASSWORD, "", "import them as a bundle"),
        ({"datacenter": "http://127.0.0.1:3128"}, "", "", "Only the node itself reaches its proxy"),
        ({"datacenter": "http://localhost:3128", "proxy": PROXY}, PROXY, PROXY, "from --proxy"),
        ({"proxy_of_shell": "socks5://192.0.2.8"}, "", "", "is not an HTTP proxy"),
        ({"datacenter": PROXY, "proxy": ""}, "", "", "Advisories"),
    ],
)
def test_the_container_gets_the_proxy_for_what_the_plan_says(
    install: Installer, given: dict[str, str], for_apt: str, for_advisories: str, said: str
) -> None:
    result = install(**given)
    assert result.for_apt == (f'Acquire::http::Proxy "{for_apt}";\n' if for_apt else "")
    assert result.for_advisories == for_advisories
    assert said in result.printed


@pytest.mark.process
def test_apt_reads_the_proxy_from_a_file_of_roots_alone(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    file = tmp_path / "apt.conf"
    monkeypatch.setattr(uplink, "APT_PROXY", str(file))
    host = Host({"PATH": os.defpath})
    uplink.set_for_apt(host, uplink.Proxy(WITH_PASSWORD))
    reader = Host(host.environ, ("sh", "-c", 'exec "$@" -c "$0"', str(file)))
    assert uplink.proxy(Pretended(reader, asking("8.4")), Options(Path())).url == WITH_PASSWORD
    assert file.stat().st_mode & 0o777 == 0o600
    uplink.set_for_apt(host, uplink.Proxy())
    assert not file.exists()
