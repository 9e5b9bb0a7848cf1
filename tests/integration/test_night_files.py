"""The simulated nights list the files of users and jobs as the real script does."""

import os
import subprocess
import time
from collections.abc import Callable
from pathlib import Path
from random import Random

import pytest

from nanny_ops.machine.procedure.downgrade.migration import data_files
from nanny_ops.machine.procedure.downgrade.migration.data_files import Listing
from nanny_ops.machine.procedure.target_query import QueryResult
from tests.fakes import virtual_time
from tests.fakes.night import data, files
from tests.fakes.night.cluster import NightCluster
from tests.fakes.night.guest import File, Inside, Trait
from tests.fakes.night.scenario import Scenario
from tests.fakes.night.stage import Stage
from tests.support.processes import TIME_LIMIT


def write(root: Path, before: dict[str, File], after: dict[str, File]) -> None:
    """Bring real files from one state into the other, as an editor would."""
    for name in before.keys() - after.keys():
        (root / name.lstrip("/")).unlink()
    for name, file in after.items() - before.items():
        path, at = root / name.lstrip("/"), time.time() + min(file.written_at, -1)
        path.parent.mkdir(parents=True, exist_ok=True)
        path.with_suffix(".new").write_text(f"{file.inode}\n".ljust(file.size, "x"))
        os.utime(path.with_suffix(".new").rename(path), (at, at))


def essence(output: str, earlier: Listing | None) -> tuple[Listing, dict[str, object]]:
    """Return a list, and what a comparison can read from it; inodes and checksums only differ or not."""
    listing = data_files.parse(QueryResult(code=0, output=output, complete=True))
    assert listing is not None
    found: dict[str, object] = {}
    for folder in files.FOLDERS:
        found[folder] = listing[folder].programs, listing[folder].started, listing[folder].is_cut
        for name, file in listing[folder].files.items():
            old = earlier[folder].files.get(name, file) if earlier else file
            changes = old.inode != file.inode, old.first_line != file.first_line
            found[name] = file.size, file.is_active, file.is_written_in_place, file.is_text, *changes
    return listing, found


@pytest.mark.parametrize("change", [files.create, files.replace, files.delete])
def test_the_simulated_list_shows_a_change_like_the_real_one(
    tmp_path: Path, change: Callable[[Inside, Random], str]
) -> None:
    async def simulate() -> list[tuple[dict[str, File], str]]:
        scenario = Scenario(guests=("wiki",), traits={"wiki": (Trait.HAS_FILES,)})
        guest = NightCluster(Stage(Random(0)), scenario).named("wiki")
        before = dict(guest.disk.files), "\n".join(data.listing(guest))
        change(guest, Random(0))
        return [before, (guest.disk.files, "\n".join(data.listing(guest)))]

    on_disk: dict[str, File] = {}
    last_real = last_simulated = None
    for state, output in virtual_time.play(simulate):
        assert state != on_disk
        write(tmp_path, on_disk, state)
        on_disk, argv = state, data_files.query(str(tmp_path)).argv
        listed = subprocess.run(argv, capture_output=True, text=True, timeout=TIME_LIMIT, check=True).stdout
        (last_real, real), (last_simulated, simulated) = essence(listed, last_real), essence(output, last_simulated)
        assert simulated == real
