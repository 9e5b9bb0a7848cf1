"""What zypper's exit codes from 100 on mean, on a stand-in that ends with them; zypper itself is driven elsewhere."""

import json
from collections.abc import Sequence
from pathlib import Path

import pytest

from nanny_ops.machine.run import ProcessResult, run
from nanny_ops.patch_scripts.assembled import assembled
from tests.integration.patch_scripts.replay import refusing, told
from tests.support.processes import TIME_LIMIT
from tests.support.shells import SHELLS, path_for

#: One package has an update. The first upgrade ends with the code in $HOME/code, after what is in $HOME/said.
#: Another command ends with the code in $HOME/code-of-COMMAND.
ZYPPER = r"""#!/bin/sh
echo "$*" >>"$HOME/calls"
cp "$ZYPP_CONF" "$(sed -n 's/^locksfile.path = //p' "$ZYPP_CONF")" "$HOME"
old='edition="1.1-1" edition-old="1.0-1" arch="noarch"'
case " $* " in *" list-patches "*) echo '<update name="fix" kind="patch" category="security">' ;; esac
for word; do [ ! -e "$HOME/code-of-$word" ] || exit "$(cat "$HOME/code-of-$word")"; done
case " $* " in
    *" list-updates "*) echo "<update name=\"shop-web\" kind=\"package\" $old>" ;;
    *" --dry-run "*) printf '<to-upgrade>\n<solvable type="package" name="shop-web" %s repository="main"/>\n' "$old" ;;
    *" update "*)
        [ ! -e "$HOME/ended" ] || exit 0
        touch "$HOME/ended"
        [ -e "$HOME/undone" ] || printf 'shop-web\t1.1-1\tnoarch\n' >"$HOME/installed"
        cat "$HOME/said"
        exit "$(cat "$HOME/code")" ;;
esac
"""
RPM = r"""#!/bin/sh
case " $* " in *INSTALLTIME* | *" --whatprovides "*) ;; *" -qa "*) cat "$HOME/installed" ;; esac
"""
SCRIPTLET = '<message type="info">warning: %post(shop-web-1.1-1.noarch) scriptlet failed, exit status 1</message>\n'


def upgrade(home: Path, code: int, said: str = "", shell: Sequence[str] = ("dash",)) -> ProcessResult:
    (home / "bin").mkdir()
    (home / "root/etc/zypp/repos.d").mkdir(parents=True)
    (home / "root/etc/os-release").write_text('ID="opensuse-leap"\nID_LIKE="suse opensuse"\nVERSION_ID="15.6"\n')
    (home / "installed").write_text("shop-web\t1.0-1\tnoarch\n")
    (home / "code").write_text(str(code))
    (home / "said").write_text(said)
    for name, text in (("zypper", ZYPPER), ("rpm", RPM)):
        (home / "bin" / name).write_text(text.replace("\n", "\n" + refusing(name), 1))
        (home / "bin" / name).chmod(0o755)
    (home / "zypper.sh").write_bytes(assembled("zypper.sh"))
    environment = {"PATH": f"{home}/bin:{path_for(shell)}", "HOME": str(home), "NANNY_ROOT": str(home / "root")}
    return run([*shell, str(home / "zypper.sh")], timeout=TIME_LIMIT, env=environment | {"NANNY_LOCK_PAUSE": "0"})


@pytest.mark.parametrize("shell", SHELLS, ids=lambda shell: shell[0])
def test_an_upgrade_runs_under_each_shell_and_awk(tmp_path: Path, shell: list[str]) -> None:
    done = upgrade(tmp_path, 0, shell=shell)
    assert done.exit_code == 0, done.stderr
    assert [one["name"] for one in told(done)["packages"]] == ["shop-web"]


@pytest.mark.parametrize("code", [0, 100, 101, 102, 103])
def test_zypper_informational_exit_codes_count_as_success(tmp_path: Path, code: int) -> None:
    done = upgrade(tmp_path, code)
    assert (done.exit_code, [one["name"] for one in told(done)["packages"]]) == (0, ["shop-web"]), done.stderr
    again = [call for call in (tmp_path / "calls").read_text().splitlines() if call.endswith(" update")]
    assert len(again) == (2 if code == 103 else 1)  # after 103 a new zypper has the rest to do


@pytest.mark.parametrize(
    ("said", "reason"),
    [
        (SCRIPTLET, "done, but the %post script of shop-web-1.1-1.noarch failed (exit status 1)"),
        ("", "done, but the %post script of a package failed (zypper does not report which)"),
    ],
)
def test_a_script_that_failed_after_the_installation_is_partial(tmp_path: Path, said: str, reason: str) -> None:
    done = upgrade(tmp_path, 107, said)
    assert (done.exit_code, [one["name"] for one in told(done)["packages"]]) == (4, ["shop-web"])
    assert told(done)["notes"] == [{"kind": "ended", "how": "partial"}]
    assert done.stderr.decode().splitlines()[-1] == f"zypper.sh: {reason}"


def test_a_repository_that_is_skipped_meanwhile_is_partial(tmp_path: Path) -> None:
    said = """<message type="error">Error building the cache:
[vendor|https://repo.example.com] Failed to retrieve new repository metadata.
 - Login failed. (https://repo.example.com/content): The requested URL returned error: 401
</message>
<message type="warning">Skipping repository &apos;vendor&apos; because of the above error.</message>
"""
    done = upgrade(tmp_path, 106, said)
    assert (done.exit_code, len(told(done)["packages"])) == (4, 1)
    assert {"kind": "not_refreshed", "repository": "vendor"} in told(done)["notes"]
    assert b"so their updates are unknown: vendor (Login failed." in done.stderr


@pytest.mark.parametrize(("code", "reason"), [(104, "No provider of"), (105, "ended by a signal")])
def test_zypper_fails_with_the_reason_when_the_upgrade_did_not_happen(tmp_path: Path, code: int, reason: str) -> None:
    (tmp_path / "undone").touch()
    done = upgrade(
        tmp_path, code, '<message type="error">No provider of &apos;shop-web&apos; found.</message>\n' * (code == 104)
    )
    assert (done.exit_code, json.loads(done.stdout.splitlines()[-1])) == (100, [])
    assert reason in done.stderr.decode().splitlines()[-1]


def test_drop_in_files_and_the_own_locks_of_the_system_stay_in_force(tmp_path: Path) -> None:
    for name, text in {
        "usr/etc/zypp/zypp.conf": "[main]\nfirst = 1",
        "usr/etc/zypp/zypp.conf.d/20-hidden.conf": "[main]\nhidden = 1\n",
        "usr/etc/zypp/zypp.conf.d/30-vendor.conf": "[main]\nthird = 1\n[env]\nfourth = 1\n",
        "etc/zypp/zypp.conf.d/10-own.conf": "[main]\nsecond = 1\nlocksfile.path = /etc/own-locks\n",
        "etc/zypp/zypp.conf.d/20-hidden.conf": "",
        "etc/own-locks": "solvable_name: shop-db\n",
    }.items():
        (tmp_path / "root" / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / "root" / name).write_text(text)
    assert upgrade(tmp_path, 0).exit_code == 0
    lines = [line.partition(" = ")[0] for line in (tmp_path / "zypp.conf").read_text().splitlines() if line]
    assert [line for line in lines if "[" not in line] == ["first", "second", "third", "fourth", "locksfile.path"]
    assert lines[-2] == "[main]"
    assert "shop-db" in (tmp_path / "locks").read_text()


@pytest.mark.parametrize("command", ["patches", "list-patches", "info"])
def test_zypper_stops_if_it_cannot_list_patches(tmp_path: Path, command: str) -> None:
    (tmp_path / f"code-of-{command}").write_text("4")
    done = upgrade(tmp_path, 0)
    assert (done.exit_code, (tmp_path / "ended").exists()) == (100, False)
    assert b"zypper cannot list patches" in done.stderr


def test_pending_patches_and_a_needed_reboot_do_not_stop_zypper(tmp_path: Path) -> None:
    for command, code in {"patches": 100, "list-patches": 101, "info": 102}.items():
        (tmp_path / f"code-of-{command}").write_text(str(code))
    done = upgrade(tmp_path, 0)
    assert (done.exit_code, [one["name"] for one in told(done)["packages"]]) == (0, ["shop-web"]), done.stderr


def test_zypper_stops_if_its_locks_cannot_be_read(tmp_path: Path) -> None:
    (tmp_path / "root/etc/zypp").mkdir(parents=True)
    (tmp_path / "root/etc/zypp/locks").symlink_to("/proc/self/mem")  # root can read a file of any mode
    done = upgrade(tmp_path, 0)
    assert (done.exit_code, (tmp_path / "ended").exists()) == (100, False)
    assert b"its locks are unknown" in done.stderr
