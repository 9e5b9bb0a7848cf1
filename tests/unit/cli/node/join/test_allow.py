"""``nanny-agent allow`` and ``withdraw`` change a policy as little as they can, and the rights of the lab's cluster."""

import os
import re
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from nanny_ops.cli.node import main as node
from nanny_ops.cli.node.join import access, allow, allowance, cluster, features, installation, policy_file, step
from nanny_ops.cli.node.main import build_parser
from nanny_ops.errors import MachineError, SettingsError
from nanny_ops.lab.fleet import LabPlan
from nanny_ops.lab.lab import Lab
from nanny_ops.lab.pve.state.access import Caller
from nanny_ops.machine.proxmox.pvesh import Pvesh
from nanny_ops.machine.trust import policy
from nanny_ops.protocol.agents.policy import POLICY_FEATURES
from nanny_ops.protocol.pve.pve_access import CLONE_POOL, WORKER
from tests.support.tree import ROOT

EDITED = """\
# images = true was too early
Operations = [  # "release-upgrade" later
  'patch',  # ] every night
  "reboot"
]
targets = ["host", 101]
"IMAGES" = "off"  # ask Ada
own-scripts = []"""
Run = Callable[..., tuple[int, str]]


@pytest.fixture
def file(tmp_path: Path) -> Path:
    return tmp_path / "policy.toml"


@pytest.fixture
def run(file: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> Run:
    monkeypatch.setattr(installation, "PROGRAM", file.with_name("installed"))
    monkeypatch.setattr(allow, "read_cluster", lambda _settings: None)
    monkeypatch.setattr(node, "_log_to_stderr", lambda _level: None)
    file.with_name("agent.toml").write_text(f'policy_file = "{file}"\n')

    def run_command(*words: str) -> tuple[int, str]:
        code = node.main([*words, "--config", str(file.with_name("agent.toml"))])
        return code, "".join(capsys.readouterr())

    return run_command


def program(path: Path, text: str) -> None:
    path.parent.mkdir(exist_ok=True)
    path.write_text(f"#!/bin/sh\n{text}\n")
    path.chmod(0o755)


def test_an_edited_policy_keeps_its_other_lines_its_comments_and_its_mode(run: Run, file: Path) -> None:
    file.write_text(EDITED)
    file.chmod(0o640)
    assert run("allow", *POLICY_FEATURES, "--yes")[0] == 0
    assert [line for line in file.read_text().splitlines()[:-4] if line] == [
        "# images = true was too early",
        'Operations = [  # "release-upgrade" later',
        "  'patch',  # ] every night",
        '  "reboot", "release-upgrade"',
        "]",
        'targets = ["host", 101]',
        '"IMAGES" = true  # ask Ada',
        'own-scripts = ["guests", "host"]',
    ]
    assert run("withdraw", *POLICY_FEATURES, "--yes")[0] == 0
    assert (
        file.read_text()
        == EDITED.replace('"off"', "false")
        + "\nupdaters = false\nrehearsals = false\nbind_snapshots = false\nhost_downgrades = false\n"
    )
    assert (file.stat().st_mode & 0o777, len(list(file.parent.glob(".policy*")))) == (0o640, 0)


def test_allowing_updaters_warns_of_unsigned_code_before_any_change(run: Run, file: Path) -> None:
    file.write_text(EDITED)
    assert "unsigned code from the internet" in run("allow", "updaters", "--dry-run")[1]
    assert file.read_text() == EDITED


@pytest.mark.parametrize("feature", POLICY_FEATURES)
@pytest.mark.parametrize(
    "text",
    [
        "own_scripts = []",
        f"{allowance.policy_text('guests')}{allowance.STRICT}\n",
        "operations = [\n]\nown_scripts = [ # none\n]\nimages=false#no\n",
        'operations = [ """patch""", ]\ntimes = ["sat"]\nown_scripts = []\n',
    ],
)
def test_each_feature_is_allowed_and_withdrawn_alone_and_once(text: str, feature: str) -> None:
    before = policy_file.parse(text)
    allowed = features.changed(text, [feature], allow=True)
    assert [name for name, is_on in features.allowed_by(policy_file.parse(allowed)).items() if is_on] == [feature]
    assert features.changed(allowed, [feature], allow=True) == allowed
    assert policy_file.parse(features.changed(allowed, [feature], allow=False)) == before
    assert features.changed(text, [feature], allow=False) == text


def test_an_entry_that_stands_twice_is_withdrawn() -> None:
    text = 'operations = ["Release-Upgrade", "patch", " release-upgrade"]'
    assert features.changed(text, ["release-upgrades"], allow=False) == 'operations = ["patch"]'


@pytest.mark.parametrize(
    ("words", "places"),
    [
        (["withdraw", "own-scripts"], set()),
        (["withdraw", "own-scripts-on-host"], set()),
        (["allow", "own-scripts"], {"guests"}),
        (["allow", "own-scripts-on-host"], {"host"}),
        (["allow", "own-scripts", "own-scripts-on-host"], {"guests", "host"}),
        (["allow", "images"], set()),
    ],
)
def test_a_policy_without_the_key_gets_only_the_places_that_are_allowed(
    run: Run, file: Path, words: list[str], places: set[str]
) -> None:
    file.write_text(allowance.policy_text("guests"))
    assert run(*words, "--yes")[0] == 0
    assert (policy.load(str(file)).own_scripts, allowance.written_for(file)) == (places, "guests")


def test_a_node_without_a_policy_still_only_reports(run: Run, file: Path) -> None:
    assert "needs no change" in run("withdraw", "images")[1]
    assert not file.exists()
    assert "The policy is strict" in run("withdraw", "own-scripts", "--yes")[1]
    assert policy.load(str(file)) == policy.READING
    assert "still allows no changes" in run("allow", "images", "--yes")[1]


def test_the_change_is_shown_and_made_only_after_a_yes(run: Run, file: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    file.write_text("images = false\n")
    code, said = run("allow", "Image")
    assert code == 2
    assert "- images = false\n      + images = true\n" in said
    assert "give --yes" in said
    assert run("allow", "images", "--dry-run")[0] == 0
    monkeypatch.setattr("sys.stdin.isatty", lambda: True)
    answers = iter(["", "y"])
    monkeypatch.setattr("builtins.input", lambda _: next(answers))
    assert (run("allow", "images")[0], file.read_text()) == (1, "images = false\n")
    assert (run("allow", "images")[0], file.read_text()) == (0, "images = true\n")


def test_without_a_feature_they_are_listed_and_an_unknown_one_is_refused(run: Run, file: Path) -> None:
    file.write_text('images = "on"\nown_scripts = ["guests"]\n')
    *rows, last = run("allow")[1].splitlines()
    assert [row.split()[0] for row in rows if "not allowed" not in row] == ["images", "own-scripts"]
    assert "not strict: the control plane may run any script as root in guests." in last
    code, said = run("allow", "docker")
    assert code == 2
    assert "choose from images, updaters, rehearsals" in said


def test_no_policy_is_written_that_the_installed_agent_rejects(run: Run, file: Path) -> None:
    file.write_text("targets = [101]\n")
    program(installation.PROGRAM, '! grep own_scripts "$3" >&2')
    code, said = run("withdraw", "own-scripts", "--yes")
    assert code == 2
    assert "Upgrade the installed agent first" in said
    assert file.read_text() == "targets = [101]\n"
    assert run("allow", "images", "--yes")[0] == 0


def test_a_faulty_policy_is_left_alone(run: Run, file: Path) -> None:
    file.write_text("imges = true\n")
    code, said = run("allow", "images", "--yes")
    assert code == 2
    assert f"'imges' in {file}" in said
    assert file.read_text() == "imges = true\n"


def test_a_policy_from_windows_behind_a_link_is_changed(run: Run, file: Path) -> None:
    file.with_name("real").write_bytes("# für uns\r\ntargets = [101]\r\n".encode("utf-8-sig"))
    file.symlink_to("real")
    assert run("allow", "images", "--yes")[0] == 0
    assert file.is_symlink()
    assert file.read_text() == "# für uns\ntargets = [101]\nimages = true\n"


def test_an_edit_during_the_question_is_not_lost(file: Path) -> None:
    file.write_text("")
    steps = list(allowance.plan_features(file, ["images"], allow=True))
    file.write_text("targets = [101]\n")
    with pytest.raises(MachineError, match="changed meanwhile"):
        step.make(steps, "")


@pytest.fixture
def lab(run: Run, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Lab]:
    """A joined cluster; the other node is this machine with another policy, and ssh starts only its last argument."""
    with Lab(LabPlan(nodes=2, guests=2, real=0, version="9.2"), tmp_path / "lab") as made:
        program(tmp_path / "bin/ssh", 'for last; do :; done; exec sh -c "$last"')
        agent = Path(sys.executable).with_name("nanny-agent")
        program(tmp_path / "bin/nanny-agent", f'exec {agent} "$@" --config {tmp_path}/other.toml')
        (tmp_path / "other.toml").write_text(f'policy_file = "{tmp_path}/other-policy.toml"\n')
        monkeypatch.setenv("PATH", f"{tmp_path}/bin:{made.nodes[0].bin_dir}:{os.environ['PATH']}")
        monkeypatch.setattr(allow, "read_cluster", lambda _settings: cluster.read(Pvesh()))
        present = access.read_present(Pvesh())
        token = access.plan_token(present, WORKER, "pve1", tmp_path / "token", lambda _: False)
        step.make([*access.plan_users(present, "9.2"), *token], "")
        yield made


@pytest.mark.process
def test_rehearsals_get_and_lose_their_rights_with_the_whole_cluster(run: Run, file: Path, lab: Lab) -> None:
    before, other = (set(lab.access.custom), list(lab.access.grants)), file.with_name("other-policy.toml")
    (documented,) = re.findall(r"(?m)^nanny-agent (allow .*)$", (ROOT / "docs/release-upgrades.md").read_text())
    code, said = run(*documented.split(), "--cluster")
    assert code == 2
    assert said.count("+ rehearsals = true") == 2
    assert "Create the pool" in said
    assert not other.exists()
    assert run(*documented.split(), "--cluster", "--yes")[0] == 0
    assert [policy.load(str(one)).rehearsals for one in (file, other)] == [True, True]
    lab.cluster.pools[CLONE_POOL].vmids = {102}
    worker = Caller(lab.access, WORKER, lab.cluster.pool_of())
    assert worker.may("/vms/101", "VM.Clone")
    assert worker.privileges("/vms/102") - worker.privileges("/vms/101") == {
        *("VM.Allocate", "VM.Config.Network", "VM.Config.Options")
    }
    assert "since all nodes share them" in run("withdraw", "rehearsals", "--yes")[1]
    assert "/102. Run this again" in run("withdraw", "rehearsals", "--cluster", "--yes")[1]
    assert [policy.load(str(one)).rehearsals for one in (file, other)] == [False, False]

    lab.cluster.pools[CLONE_POOL].vmids = set()
    program(file.with_name("bin") / "nanny-agent", "exit 2")
    code, said = run("withdraw", "rehearsals", "--cluster", "--yes")
    assert code == 1
    assert "upgrade the agent first" in said
    assert "Not done on pve2" in said
    assert CLONE_POOL in lab.cluster.pools
    program(file.with_name("bin") / "nanny-agent", "exit 0")
    assert run("withdraw", "rehearsals", "--cluster", "--yes")[0] == 0
    assert (set(lab.access.custom), lab.access.grants, CLONE_POOL in lab.cluster.pools) == (*before, False)


def test_a_folder_is_allowed_listed_and_withdrawn(run: Run, file: Path) -> None:
    file.write_text("own_scripts = []\n")
    assert run("allow", "/opt/App/", "/var/www/shop", "--yes")[0] == 0
    assert file.read_text() == 'own_scripts = []\nfolders = ["/opt/App", "/var/www/shop"]\n'
    assert "/opt/App             allowed" in run("allow")[1]
    assert "a part of /opt/App; withdraw that" in run("withdraw", "/opt/App/data", "--yes")[1]
    assert run("allow", "/opt/../etc", "--yes")[0] == 2
    assert run("withdraw", "/var/www", "--yes")[0] == 0
    assert policy.load(str(file)).folders == {"/opt/App"}


def test_allowing_node_maintenance_as_a_feature_names_the_join_command() -> None:
    with pytest.raises(SettingsError, match="nanny-agent join --allow node --cluster"):
        build_parser().parse_args(["allow", "drain"])
