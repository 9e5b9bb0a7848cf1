"""A mock of ``zfs list`` for snapshots and volumes, written from zfs-list(8) of OpenZFS 2.1; it has met no real ZFS.

As a program it reads the snapshots from ``zfs.json`` beside it. It refuses any other command, and notes each call.
"""

import getopt
import json
import os
import sys
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    import pytest


class Zfs:
    """Datasets with their snapshots, which the program ``zfs`` on the search path lists."""

    def __init__(self, folder: Path, monkeypatch: "pytest.MonkeyPatch") -> None:
        folder.mkdir(parents=True)
        self.program = folder / "zfs"
        self.program.write_text(f"#!{sys.executable} -I\n{Path(__file__).read_text()}")
        self.program.chmod(0o755)
        self._rows: list[dict[str, object]] = []
        self._save()
        monkeypatch.setenv("PATH", f"{folder}:{os.environ['PATH']}")

    def snapshot(self, dataset: str, *names: str, at: float) -> None:
        """Make snapshots, all within one second."""
        for name in names:
            row = {"name": f"{dataset}@{name}", "creation": int(at), "createtxg": len(self._rows) + 1, "userrefs": 0}
            self._rows.append(row)
        self._save()

    def volume(self, name: str, *, written: int, refreservation: int) -> None:
        """Make a volume."""
        self._rows.append({"name": name, "written": written, "refreservation": refreservation})
        self._save()

    def hold(self, dataset: str, name: str) -> None:
        """Do what ``zfs hold`` does."""
        next(row for row in self._rows if row["name"] == f"{dataset}@{name}")["userrefs"] = 1
        self._save()

    @property
    def commands(self) -> set[str]:
        """Return the subcommands that were called."""
        calls = self.program.with_suffix(".calls")
        return set(calls.read_text().split()) if calls.exists() else set()

    def _save(self) -> None:
        self.program.with_suffix(".json").write_text(json.dumps(self._rows))


def main(program: Path, command: str, *words: str) -> int:
    with program.with_suffix(".calls").open("a") as calls:
        print(command, file=calls)
    pairs, (dataset,) = getopt.getopt(list(words), "Hpd:o:s:t:")
    options = dict(pairs)
    if command != "list" or options["-t"] not in ("snapshot", "volume") or not {"-H", "-p"} <= options.keys():
        sys.stderr.write("The mock only lists snapshots or volumes, without headers and with exact numbers.\n")
        return 2
    rows = json.loads(program.with_suffix(".json").read_text())
    below = [row for row in rows if row["name"].startswith((f"{dataset}@", f"{dataset}/"))]
    if not below:
        sys.stderr.write(f"cannot open '{dataset}': dataset does not exist\n")
        return 1
    of_type = [row for row in below if ("@" in row["name"]) == (options["-t"] == "snapshot")]
    for row in sorted(of_type, key=lambda row: row[options.get("-s", "name")]):
        # A snapshot is one level below its dataset.
        if row["name"].removeprefix(dataset).replace("@", "/").count("/") <= int(options.get("-d", 1)):
            sys.stdout.write("\t".join(str(row[column]) for column in options["-o"].split(",")) + "\n")
    return 0


if __name__ == "__main__":
    sys.exit(main(Path(sys.argv[0]), *sys.argv[1:]))
