"""For this machine's package database and the same advisories, our findings equal those of Debian's debsecan.

The advisories are made up around each installed source version, and written in both formats.
"""

import shutil
import subprocess
import zlib
from collections import defaultdict
from datetime import UTC, datetime
from pathlib import Path

import pytest

from nanny_ops.control.db.database import Database, sqlite_url
from nanny_ops.protocol.installed import InstalledPackage
from tests.fakes import advisory_feeds as feeds
from tests.support.processes import TIME_LIMIT
from tests.unit.control.advisories.site import CveSite
from tests.unit.control.sqlite_store import with_store

pytestmark = pytest.mark.skipif(not shutil.which("debsecan"), reason="needs Debian's debsecan")
FORMAT = "${db:Status-Status} ${Package} ${Version} ${Architecture} ${source:Package} ${source:Version}\n"


def output(*argv: str) -> list[list[str]]:
    done = subprocess.run(argv, capture_output=True, text=True, check=True, timeout=TIME_LIMIT)
    return [line.split() for line in done.stdout.splitlines()]


def made_up(packages: list[InstalledPackage]) -> dict[str, tuple[str, str]]:
    """Return the source package and the fixed version, empty for none, of each CVE."""
    versions = defaultdict(set)
    for one in packages:
        source = one.source_version
        bare = source.rpartition(":")[2]
        around = (
            source,
            f"{source}~",
            f"{source}+deb12u1",
            f"{source}+b1",
            f"{source}.1",
            bare,
            f"1:{bare}",
            f"0:{bare}",
        )
        versions[one.source] |= {"", *around, one.version, source.partition("-")[0], source.replace(".", ".1", 1)}
    holes = [(name, version) for name in sorted(versions) for version in sorted(versions[name])]
    return {f"CVE-2099-{10_000 + number}": hole for number, hole in enumerate(holes)}


def test_the_findings_equal_those_of_debsecan(tmp_path: Path) -> None:
    rows = [row[1:] for row in output("dpkg-query", "-W", f"-f={FORMAT}") if row[0] == "installed"]
    packages = [InstalledPackage(*row, "", "Debian") for row in rows]
    holes, tracker = made_up(packages), defaultdict(dict)
    for name, (source, version) in holes.items():
        tracker[source][name] = feeds.fixed(version) if version else feeds.unfixed()
    names = "".join(f"{name},,Made up\n" for name in holes)
    lines = "".join(
        f"{source},{number},S ?{'F' if version else ' '},{version},\n"
        for number, (source, version) in enumerate(holes.values())
    )
    (tmp_path / "bookworm").write_bytes(zlib.compress(f"VERSION 1\n{names}\n{lines}\n\n".encode()))
    theirs = {
        row[0]
        for row in output("debsecan", "--source", f"{tmp_path.as_uri()}/", "--suite", "bookworm", "--format", "bugs")
    }

    database = Database(sqlite_url(with_store(tmp_path)))
    database.start()
    try:
        site = CveSite(database, datetime(2026, 12, 1, tzinfo=UTC), tmp_path)
        site.check("g100", *packages)
        site.load("debian", feeds.debian(tracker))
        target, ours = site.of("g100")
    finally:
        database.close()

    # debsecan also matches the kernel packages of a container, and backports.
    left_out = {one.source for one in packages if one.source.startswith("linux-signed") or "bpo" in one.version}
    assert set(target.not_covered) <= left_out
    expected = {name for name in theirs if holes[name][0] not in {"linux", *left_out}}
    assert len(holes) > len(expected) > len(holes) // 4
    assert {one.cve for one in ours if one.package not in left_out} == expected
