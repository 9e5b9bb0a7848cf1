"""The outputs on the task pages are those of their commands, on a terminal and with simulated agents."""

import re
import shlex
from collections.abc import Iterator
from datetime import datetime
from functools import partial
from pathlib import Path
from typing import Any

import httpx
import pytest
from typer.testing import CliRunner

from nanny_ops.cli.node import main as node
from nanny_ops.cli.operator.main import app
from nanny_ops.cli.operator.support import credential
from nanny_ops.client import Client
from nanny_ops.protocol.patch_report import Protection, Watch
from tests.support import transcripts
from tests.support.tree import ROOT
from tests.unit.control import cluster_site
from tests.unit.control.maintenance.site import Nodes


@pytest.fixture
def site(request: pytest.FixtureRequest, now: datetime, monkeypatch: pytest.MonkeyPatch) -> Nodes:
    """Return three nodes with a guest each, all checked but web3; time passes while a command watches."""
    monkeypatch.setattr(cluster_site, "build", lambda *_: None)  # the app gets no other cluster
    fleet = request.getfixturevalue("fleet")
    control = fleet.app.state.control
    nodes = Nodes(control.database, now)
    control.clock = lambda: nodes.now
    web1 = nodes.machines["web1"]
    web1.packages = {"openssl": "3.0.17-1", "tzdata": "2025b-1"}
    web1.protection = Protection(kind="snapshot", name="nanny-5d1c07e2a94b")
    web1.reported = {"restarted": ["nginx.service"], "watch": Watch(result="healthy")}
    nodes.machines["web2"].packages = {}
    for name in nodes.cluster.nodes:
        nodes.machines[name].packages = {"pve-manager": "9.0.11"}
    nodes.start(
        policy={"mode": "dry-run"}, select={"names": ["web1", "web2", "pve*"], "kinds": ["lxc", "host"]}, all=False
    )
    nodes.run(120)

    def answer(sent: httpx.Request) -> httpx.Response:
        found = fleet.request(sent.method, sent.url.raw_path.decode(), content=sent.read(), headers=dict(sent.headers))
        return httpx.Response(found.status_code, headers=dict(found.headers), content=found.content)

    def watch(*_: Any) -> Iterator[tuple[str, dict[str, Any]]]:
        for _step in range(20):
            nodes.run(20)
            yield "", {}

    monkeypatch.setattr(Client, "watch", watch)
    monkeypatch.setattr(
        credential, "AnnouncingClient", partial(credential.AnnouncingClient, transport=httpx.MockTransport(answer))
    )
    monkeypatch.setenv("NANNY_URL", "http://127.0.0.1")
    monkeypatch.setenv("NANNY_TOKEN", fleet.headers["Authorization"].removeprefix("Bearer "))
    transcripts.use_terminal(monkeypatch, control.clock)
    return nodes


def printed(line: str) -> str:
    done = CliRunner().invoke(app, shlex.split(line)[1:], prog_name="nanny-ops")
    assert done.exit_code == 0, (line, done.output, done.exception)
    return done.output


@pytest.mark.usefixtures("site")
@pytest.mark.parametrize(
    ("page", "noun"),
    [
        ("patching.md", ""),
        ("fleet.md", ""),
        ("maintenance.md", ""),
        ("schedules.md", "guest"),
    ],
)
def test_a_page_shows_the_output_of_its_commands(page: str, noun: str) -> None:
    lines = [line for line in transcripts.commands(page) if line.startswith(f"nanny-ops {noun}")]
    assert lines
    for line in lines:
        transcripts.check(page, line, printed(line))


@pytest.mark.parametrize(
    ("page", "name"),
    [
        ("release-upgrades.md", "release-upgrade-show"),
        ("investigations.md", "ask-updates"),
        ("after-a-failure.md", "report"),
        ("after-a-failure.md", "hold-list"),
        ("notifications.md", "report"),
    ],
)
def test_a_page_shows_an_excerpt_of_the_demo(page: str, name: str) -> None:
    line, _, output = (ROOT / f"tests/golden/cli/{name}.txt").read_text().partition("\n")
    transcripts.check(page, line.removeprefix("$ "), output.partition("--- stderr")[0])


def test_the_example_policy_refuses_as_shown(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    (policy,) = re.findall(r"(?s)```toml\n(.*?)```", (ROOT / "docs/permissions.md").read_text())
    (tmp_path / "policy.toml").write_text(policy)
    at_noon, other_guest = transcripts.commands("permissions.md")
    for line in (at_noon, other_guest):
        assert node._run([*shlex.split(line)[1:], "--policy-file", str(tmp_path / "policy.toml")], {}) == 1
        transcripts.check("permissions.md", line, capsys.readouterr().out.replace(str(tmp_path), "/etc/nanny-ops"))


@pytest.mark.parametrize(("shown", "fits"), [("a\n...\nc", True), ("a\nc", False), ("a\nb", False), ("", False)])
def test_an_excerpt_must_mark_omitted_lines(shown: str, fits: bool) -> None:
    assert transcripts.is_excerpt(shown, "a\nb\nc\n") is fits


@pytest.mark.parametrize(
    ("shown", "fits"),
    [
        ("patch-5d1c07e2     web1  5 h ago  kept for 3 days", True),
        ("patch-5d1c07e2  web1  now  kept for 3 days", True),
        ("patch-5d1c07e2  web1  now  kept for 4 days", False),
        ("patch-5d1c07e2  web2  now  kept for 3 days", False),
        ("patch-5d1c07e2  web1  212 MiB  kept for 3 days", False),
        ("patch-today  web1  now  kept for 3 days", False),
    ],
)
def test_only_a_placeholder_accepts_other_values(shown: str, fits: bool) -> None:
    assert transcripts.is_excerpt(shown, "patch-ID  web1  AGO  kept for 3 days\n") is fits
