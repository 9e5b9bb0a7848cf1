"""The owner's policy narrows, and a slip in it is an error."""

from datetime import UTC, datetime
from pathlib import Path

import pytest

from nanny_ops.errors import SettingsError
from nanny_ops.machine.trust.policy import OFFLINE, Policy, find, load, report
from nanny_ops.patch_scripts import shipped
from nanny_ops.protocol.release_upgrade import OPERATION as RELEASE_UPGRADE
from tests.support.saved_file import SAVES

pytestmark = pytest.mark.safeguard

APT = shipped.digests()["apt"]
AB = "ab" * 32


def test_missing_policy_file_allows_only_reads_and_dry_runs(tmp_path: Path) -> None:
    nothing = load(find("", tmp_path / "none.toml"))
    assert nothing.refuses(mode="dry-run", target="host", sha256=APT) == ""
    assert "apply" in nothing.refuses(mode="apply", target="host", sha256="ab")
    assert "reboot" in nothing.refuses_operation("reboot", "host")
    assert nothing.refuses_command("df", "101") == nothing.refuses_operation("investigation", "host") == ""


def test_the_usual_file_is_found_and_a_named_one_comes_first(tmp_path: Path) -> None:
    usual = tmp_path / "policy.toml"
    assert find("", usual) == ""
    usual.touch()
    assert (find("", usual), find("/other", usual)) == (str(usual), "/other")


def test_an_older_policy_allows_no_kind_of_operation_that_came_later(tmp_path: Path) -> None:
    file = tmp_path / "policy.toml"
    file.write_text("targets = [101]\n")
    policy = load(str(file))
    assert policy.refuses(mode="apply", target="101", sha256=APT) == ""
    assert policy.refuses_operation("reboot", "101") != ""
    assert policy.refuses_operation("update", "host") != ""
    file.write_text('operations = ["reboot"]\ncommands = ["df"]\ntargets = [101]\n')
    policy = load(str(file))
    assert policy.refuses_operation("reboot", "101") == policy.refuses_command("df", "101") == ""
    assert "host" in policy.refuses_operation("reboot", "host")
    assert "patch" in policy.refuses(mode="dry-run", target="101", sha256="")
    assert "free" in policy.refuses_command("free", "101")


def test_policy_report_shows_the_effective_values(tmp_path: Path) -> None:
    file = tmp_path / "policy.toml"
    file.write_text('targets = ["host", 7]\ntimes = ["sat"]\ntime_zone = "UTC"\n')
    told = report(load(str(file)), str(file))
    assert (told.targets, told.scripts, told.times, told.time_zone) == (["7", "host"], None, ["sat"], "UTC")
    assert (told.operations, told.signatures) == (["investigation", "patch"], "control-plane")


def test_the_refusal_of_a_script_names_the_upgrade_and_what_to_add() -> None:
    refusal = Policy(scripts=frozenset({"0" * 64})).refuses(mode="apply", target="host", sha256=APT)
    assert "An upgrade of nanny-ops" in refusal
    assert f'add "{APT}" to the list scripts' in refusal


def test_each_list_narrows_one_thing(tmp_path: Path) -> None:
    file = tmp_path / "policy.toml"
    file.write_text(f'modes = ["dry-run"]\ntargets = ["host", 100]\nscripts = ["{APT.upper()}"]\n')
    policy = load(str(file))
    assert policy == Policy(modes=frozenset({"dry-run"}), targets=frozenset({"host", "100"}), scripts=frozenset({APT}))
    assert policy.refuses(mode="dry-run", target="100", sha256=APT) == ""
    assert "apply" in policy.refuses(mode="apply", target="100", sha256="ab")
    assert "101" in policy.refuses(mode="dry-run", target="101", sha256="ab")
    other = shipped.digests()["dnf"]
    assert other in policy.refuses(mode="dry-run", target="host", sha256=other)


def test_an_empty_list_allows_nothing(tmp_path: Path) -> None:
    file = tmp_path / "policy.toml"
    file.write_text("targets = []\n")
    assert load(str(file)).refuses(mode="dry-run", target="host", sha256="") != ""


def test_signatures_can_be_demanded_and_from_whom(tmp_path: Path) -> None:
    file = tmp_path / "policy.toml"
    file.write_text('signatures = "offline"\nthreshold = 2\n')
    policy = load(str(file))
    assert (policy.signatures, policy.threshold, policy.requires_signatures) == (OFFLINE, 2, True)
    assert policy.refuses(mode="apply", target="host", sha256=APT) == ""
    file.write_text("threshold = 2\n")
    assert load(str(file)).requires_signatures
    assert not Policy().requires_signatures


@pytest.mark.parametrize(
    "text", ["signatures = true", 'signatures = "none"', "threshold = 0", "threshold = true", "threshold = 17"]
)
def test_invalid_signature_settings_are_rejected(tmp_path: Path, text: str) -> None:
    file = tmp_path / "policy.toml"
    file.write_text(text)
    with pytest.raises(SettingsError, match=r"policy\.toml"):
        load(str(file))


@pytest.mark.parametrize(
    "text",
    ["mode = []", 'modes = "apply"', "modes = [[]]", "modes =", 'modes = ["aply"]', 'targets = ["lxc:100"]',
     "operations = ['delete']", "commands = ['sh -c']", "targets = [0]", "targets = [true]", 'scripts = ["apt.sh"]'],
)  # fmt: skip
def test_invalid_or_missing_policy_file_is_rejected(tmp_path: Path, text: str) -> None:
    file = tmp_path / "policy.toml"
    file.write_text(text)
    with pytest.raises(SettingsError, match=r"policy\.toml"):
        load(str(file))
    with pytest.raises(SettingsError):
        load(str(tmp_path / "none.toml"))


DAY, NIGHT = datetime(2026, 11, 20, 12, tzinfo=UTC), datetime(2026, 11, 20, 23, tzinfo=UTC)


def test_times_hold_back_changes_and_no_dry_runs(tmp_path: Path) -> None:
    file = tmp_path / "policy.toml"
    file.write_text('times = ["mon-fri 22:00-05:00"]\ntime_zone = "UTC"\n')
    policy = load(str(file))
    assert policy.refuses_time(NIGHT, dry_run=False) == policy.refuses_time(DAY, dry_run=True) == ""
    late = policy.refuses_time(DAY, dry_run=False)
    assert "mon-fri 22:00-05:00 (UTC), next from 2026-11-20T22:00+00:00 on" in late
    file.write_text('times = ["mon-fri 22:00-05:00"]\ntime_zone = "UTC"\ndry_runs_anytime = false\n')
    assert load(str(file)).refuses_time(DAY, dry_run=True) != ""
    file.write_text("times = []\n")
    assert "not in two weeks" in load(str(file)).refuses_time(NIGHT, dry_run=False)
    assert Policy().refuses_time(DAY, dry_run=False) == ""


@pytest.mark.parametrize(
    "text",
    [
        'times = "mon"',
        "times = [1]",
        'times = ["mon 1-2"]',
        'time_zone = "UTC"',
        "dry_runs_anytime = 1",
        "time_zone = 1",
    ],
)
def test_invalid_time_settings_are_rejected(tmp_path: Path, text: str) -> None:
    file = tmp_path / "policy.toml"
    file.write_text(text)
    with pytest.raises(SettingsError, match=r"policy\.toml"):
        load(str(file))


@pytest.mark.parametrize("save", SAVES)
def test_a_policy_means_the_same_however_it_was_saved(tmp_path: Path, save: str) -> None:
    plain, file = tmp_path / "plain.toml", tmp_path / "policy.toml"
    plain.write_text(
        'modes = ["apply"]\ntargets = [101]\nsignatures = "offline"\nthreshold = 2\ndry_runs_anytime = false\n'
    )
    typed = (
        'Modes = [" Apply "]\ntargets = ["101"]\nsignatures = "Offline"\nthreshold = "2"\nDry-Runs-Anytime = "False"\n'
    )
    file.write_bytes(SAVES[save](typed))
    assert load(str(file)) == load(str(plain))


def test_a_policy_in_another_encoding_is_refused(tmp_path: Path) -> None:
    file = tmp_path / "policy.toml"
    file.write_bytes("targets = [101]\n# für Jörg\n".encode("cp1252"))
    with pytest.raises(SettingsError, match=r"policy.toml cannot be read: line 2 is not UTF-8; save the file as UTF-8"):
        load(str(file))


def test_a_read_only_target_gets_dry_runs_and_investigations(tmp_path: Path) -> None:
    file = tmp_path / "policy.toml"
    file.write_text('operations = ["patch", "reboot", "investigation"]\nread_only = ["Host", 102]\n')
    rules = load(str(file))
    assert report(rules, "").read_only == ["102", "host"]
    for target in ("host", "102"):
        assert rules.refuses(mode="dry-run", target=target, sha256=APT) == rules.refuses_command("df", target) == ""
        assert rules.refuses_operation("investigation", target) == ""
        assert f"changes of the target {target}" in rules.refuses(mode="apply", target=target, sha256=AB)
        assert f"changes of the target {target}" in rules.refuses_operation("reboot", target)
    assert rules.refuses(mode="apply", target="101", sha256=APT) == rules.refuses_operation("reboot", "101") == ""


@pytest.mark.parametrize("operation", ["rollback", "prune", "reboot", "restart", RELEASE_UPGRADE])
def test_no_operation_changes_a_guest_that_is_read_only_or_not_listed(operation: str) -> None:
    policy = Policy(operations=frozenset({operation}), targets=frozenset({"101", "102"}), read_only=frozenset({"102"}))
    assert [vmid for vmid in ("101", "102", "103") if not policy.refuses_operation(operation, vmid)] == ["101"]


@pytest.mark.parametrize(
    ("text", "operation", "is_allowed"),
    [
        ("", "rollback", True),
        ("ordered_rollbacks = false", "rollback", False),
        ('modes = ["dry-run"]', "rollback", False),
        ('modes = ["apply"]', "rollback", True),
        ('operations = ["reboot"]', "rollback", False),
        ("scripts = []", "rollback", False),
        ('signatures = "offline"', "rollback", False),
        ("threshold = 2", "rollback", False),
        ('threshold = 2\noperations = ["rollback"]', "rollback", True),
        ("", "prune", False),
        ("", RELEASE_UPGRADE, False),
        (f'operations = ["{RELEASE_UPGRADE}"]\nmodes = ["dry-run"]', RELEASE_UPGRADE, False),
        (f'operations = ["{RELEASE_UPGRADE}"]\nmodes = ["apply"]', RELEASE_UPGRADE, True),
        ("scripts = []", "readiness", True),
        ('operations = ["readiness"]', "readiness", True),
        ('operations = ["reboot"]', "readiness", False),
    ],
)
def test_an_operation_needs_its_permission(tmp_path: Path, text: str, operation: str, is_allowed: bool) -> None:
    file = tmp_path / "policy.toml"
    file.write_text(text)
    assert (load(str(file)).refuses_operation(operation, "101") == "") is is_allowed


def test_no_policy_allows_a_release_upgrade_or_an_updater_on_the_host() -> None:
    policy = Policy(operations=frozenset({RELEASE_UPGRADE}), updaters=True)
    assert policy.refuses_operation(RELEASE_UPGRADE, "host")
    assert policy.refuses_updaters("host")


@pytest.mark.parametrize("key", ["images", "updaters", "rehearsals"])
def test_images_updaters_and_rehearsals_each_need_their_own_key(key: str) -> None:
    policy = Policy(**{key: True})
    refusals = {
        "images": policy.refuses_images(),
        "updaters": policy.refuses_updaters("101"),
        "rehearsals": policy.refuses_rehearsals(),
    }
    assert [name for name, refusal in refusals.items() if not refusal] == [key]


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ('modes = ["apply", "aply"]', """Each entry of 'modes' in .* must be "dry-run" or "apply", not 'aply'"""),
        ("targets = 101", "'targets' in .* must be a list of strings or numbers, not 101"),
        ('images = "1"', "'images' in .* must be true or false, not '1'"),
        ('threshold = "on"', "'threshold' in .* must be a whole number from 1 to 16, not 'on'"),
    ],
)
def test_a_refusal_names_the_key_and_what_it_takes(tmp_path: Path, text: str, said: str) -> None:
    file = tmp_path / "policy.toml"
    file.write_text(text)
    with pytest.raises(SettingsError, match=said):
        load(str(file))
