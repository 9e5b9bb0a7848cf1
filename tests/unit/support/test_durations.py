"""Measurements become the table of what is slow."""

from pathlib import Path

from tests.support import durations
from tests.support.durations import Durations, Seconds

FILE = "tests/unit/test_a.py"


def test_the_table_gets_what_is_slow_and_keeps_what_did_not_run(tmp_path: Path) -> None:
    (tmp_path / FILE).parent.mkdir(parents=True)
    functions = ("slow", "mended", "unmeasured", "repeated")
    (tmp_path / FILE).write_text("".join(f"def test_{name}(): ...\n" for name in functions))
    lines = [f"{FILE}::test_slow[{case}]\t20\t3\tparametrize" for case in (1, 2)]
    lines += [f"{FILE}::test_mended\t0\t0\t", f"{FILE}::test_repeated[postgres]\t90\t90\tpostgres,repeat"]
    (tmp_path / "1.tsv").write_text("\n".join(lines))
    old = Durations(
        files={"tests/unit/test_gone.py": Seconds(99, 9)},
        functions=dict.fromkeys(("test_mended", "test_unmeasured", "test_gone"), Seconds(7, 7)),
    )
    durations.write(durations.updated(old, durations.read_measured(tmp_path), tmp_path), tmp_path / "table")
    assert durations.read(tmp_path / "table") == Durations(
        files={FILE: Seconds(40, 6)},
        functions={"test_slow": Seconds(40, 6), "test_unmeasured": Seconds(7, 7)},
    )
