"""Which removals need an administrator. The records of apt-cache and the processes of the guest are files."""

from pathlib import Path

import pytest

from tests.unit.patch_scripts.apt_parts import call

pytestmark = pytest.mark.safeguard

SETUP = """
cd "$work"; root=$work database=$work status=$work/status native=amd64 view_lost=false
remembered() { cat records; }
automatic() { cat auto; }
uname() { echo 6.1.0-9-amd64; }
mkdir -p proc/1 proc/20/fd info lib/systemd; : >proc/1/maps; : >status
printf '%s\\n' /. /lib /lib/codec /lib/systemd/system/codec@.service >info/codec7.list
"""


def objection(work: Path, removed: str, state: str = "", *, added: str = "", fields: str = "") -> str:
    """Return the objection to a plan that upgrades ``app``. The new or else the upgraded package has ``fields``."""
    steps = ["app\t1\t2", *(f"{name}\t1\t" for name in removed.split()), *([f"{added}\t\t2"] if added else [])]
    (work / "plan").write_text("\n".join(steps) + "\n")
    (work / "records").write_text(f"Package: {added or 'app'}\n{fields}\n\n")
    (work / "auto").write_text("\n".join(removed.split()) + "\n")
    return "".join(
        call(Path("/usr/bin"), ("versions", "apt_removal"), f"{SETUP}{state}\nobjection_to_removals plan", work)
    )


@pytest.mark.parametrize(
    "state",
    ["", "ln -s /lib proc/20/fd/3", "echo '0-1 r-xp 0 0:0 1  /lib/codec2' >proc/20/maps"],
)
def test_an_automatic_package_may_be_removed_if_no_program_uses_its_files(tmp_path: Path, state: str) -> None:
    assert objection(tmp_path, "codec7", state) == ""


@pytest.mark.parametrize(
    ("state", "cause"),
    [
        (": >auto", "by hand"),
        ("echo codec7-data >auto", "by hand"),
        ("echo '0-1 r-xp 0 0:0 1  /usr/lib/codec' >proc/20/maps", "a running program"),
        ("echo '0-1 r-xp 0 0:0 1  /lib/codec (deleted)' >proc/20/maps", "a running program"),
        ("printf 'sh\\0/lib/codec\\0' >proc/20/cmdline", "a running program"),
        ("ln -s /lib/codec proc/20/fd/3", "a running program"),
        ("ln -s /lib/codec proc/20/fd/3; mv info/codec7.list info/codec7:amd64.list", "a running program"),
        ("echo 0::/system.slice/codec@a.service >proc/20/cgroup", "a running program"),
        ("rm proc/1/maps", "may be in use"),
        ("view_lost=true", "repository"),
    ],
)
def test_a_package_without_a_successor_stays_unless_it_is_known_to_be_unneeded(
    tmp_path: Path, state: str, cause: str
) -> None:
    assert cause in objection(tmp_path, "codec7", state)


@pytest.mark.parametrize(
    ("name", "cause"),
    [
        ("postgresql-15", "database"),
        ("postgresql-15-postgis-3", "database"),
        ("timescaledb-2-postgresql-15", "database"),
        ("mariadb-server-10.5", "database"),
        ("mongodb-org-server", "database"),
        ("redis-server:i386", "database"),
        ("influxdb2", "database"),
        ("linux-image-6.1.0-9-amd64", "running kernel"),
    ],
)
def test_a_database_server_or_the_running_kernel_stays_despite_a_successor(
    tmp_path: Path, name: str, cause: str
) -> None:
    assert cause in objection(tmp_path, name, added="next", fields=f"Replaces: {name}")


def test_a_database_client_and_an_unused_kernel_may_be_removed(tmp_path: Path) -> None:
    assert objection(tmp_path, "postgresql-client-15 mariadb-client influxdb-client linux-image-6.1.0-8-amd64") == ""


@pytest.mark.parametrize("removed", ["codec7 mysql-server", "mysql-server codec7"])
def test_each_removal_of_a_plan_is_judged(tmp_path: Path, removed: str) -> None:
    assert objection(tmp_path, removed, fields="Provides: codec7").startswith("mysql-server,")


@pytest.mark.parametrize(
    ("added", "fields", "state", "has_successor"),
    [
        ("", "Provides: codec7 (= 2)", "", True),
        ("", "Replaces: other (<< 2), codec7", "", True),
        ("", "Replaces: codec7 (<< 2)", "", False),
        ("coder", "Replaces: codec7 (<< 2)", "", True),
        ("coder", "Conflicts: codec7", "", False),
        ("codec8", "Breaks: codec7", "", True),
        ("codec8", "", "", False),
        ("codec8", "", "printf 'Package: app\\nDepends: codec7\\n' >status", True),
        ("codec8", "", "printf 'Package: unchanged\\nDepends: codec7\\n' >status", False),
        ("", "", "printf 'Package: app\\nDepends: codec7\\n' >status", False),
        ("", "", "printf 'Package: codec7\\nProvides: codec7\\n' >status", False),
        ("", "Provides: codec7", "remembered() { return 100; }", False),
    ],
)
def test_a_manually_installed_package_is_removed_only_for_its_successor(
    tmp_path: Path, added: str, fields: str, state: str, has_successor: bool
) -> None:
    assert (objection(tmp_path, "codec7", f": >auto; {state}", added=added, fields=fields) == "") is has_successor
