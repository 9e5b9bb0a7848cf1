"""The list of data files, by the real script under each shell and awk that a guest may have."""

import os
import sqlite3
import subprocess
from contextlib import closing
from pathlib import Path

import pytest

from nanny_ops.machine.procedure.downgrade.migration import data_files, signs
from nanny_ops.machine.procedure.target_query import QueryResult
from tests.support.shells import SHELLS, path_for

pytestmark = [pytest.mark.safeguard, pytest.mark.process]

FILES = {
    "srv/shop/stock": b"format 1\n",
    "srv/shop/same start": b"format 1\nmore",
    "srv/shop/empty": b"",
    "srv/shop/deep/er/binary": b"\0\1\n==> x <==\n" * 20,
    "srv/shop/access.log": b"a log",
    "srv/shop/of-a-package": b"code",
    "var/lib/dpkg/info/shop.list": b"/srv/shop/of-a-package\n",
    "data/records": b"",
    **{f"var/lib/many/{number}": b"x" for number in range(61)},
}


@pytest.mark.parametrize("shell", SHELLS, ids=lambda shell: shell[0])
def test_the_list_has_the_data_of_services_and_what_tells_its_format(tmp_path: Path, shell: list[str]) -> None:
    for name, content in FILES.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_bytes(content)
    with closing(sqlite3.connect(tmp_path / "srv/shop/shop.db")) as database:
        database.executescript("CREATE TABLE sales (id); PRAGMA user_version = 7")
    os.utime(tmp_path / "srv/shop/empty", (0, 0))
    with (tmp_path / "data/records").open("ab") as records, subprocess.Popen(["sleep", "60"], stdout=records) as writer:
        records.close()
        argv = [*shell, *data_files.query(str(tmp_path)).argv[1:]]
        done = subprocess.run(argv, env={"PATH": path_for(shell)}, capture_output=True, text=True, check=True)
        writer.kill()
    listing = data_files.parse(QueryResult(code=0, output=done.stdout, complete=True))

    assert {path: (one.programs, len(one.files), one.is_cut) for path, one in listing.items()} == {
        "/data": (["sleep"], 1, False),
        "/srv/shop": ([], 5, False),
        "/var/lib/many": ([], 60, True),
    }
    files = {Path(path).name: one for path, one in listing["/srv/shop"].files.items()}
    stock = files["stock"]
    assert (stock.inode, stock.size, stock.is_active) == ((tmp_path / "srv/shop/stock").stat().st_ino, 9, True)
    assert {name for name, one in files.items() if one.first_line == stock.first_line} == {"stock", "same start"}
    assert {name for name, one in files.items() if not one.is_text} == {"binary", "shop.db"}
    assert {name for name, one in files.items() if one.version} == {"stock", "same start"}
    assert (listing["/data"].started > 0, listing["/srv/shop"].started) == (True, 0)
    assert (files["shop.db"].schema, files["empty"].is_active) == ("0000000100000007", False)


@pytest.mark.parametrize(
    "step",
    [
        "Setting up shop-db (2.0-1) ...",
        "  Running scriptlet: shop-db-1:2.0-1.el9_4.noarch    1/2",
        ">>> Running %post scriptlet: shop-db-1:2.0-1.fc43.x86_64",
        '<progress id="install-resolvable" name="(1/1) Installing: shop-db-2.0-1.1.x86_64" done="0"/>',
        "Executing shop-db-2.0_p1-r1.post-upgrade",
    ],
)
def test_a_migration_that_an_installation_reports_is_that_of_its_package(step: str) -> None:
    assert list(signs.printed(f"{step}\nMigrating the database\n".encode())) == ["shop-db"]


@pytest.mark.parametrize(
    ("code", "output", "listing"),
    [(0, "end\n", {}), (1, "end\n", None), (0, "", None), (0, "end\nfolder\t/srv/shop\tshop\t1\n", None)],
)
def test_a_list_that_is_incomplete_is_unknown_and_not_empty(code: int, output: str, listing: dict | None) -> None:
    assert data_files.parse(QueryResult(code=code, output=output)) == listing
