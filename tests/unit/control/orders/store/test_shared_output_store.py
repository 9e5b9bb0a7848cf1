"""Outputs in the database: two control planes with a data directory each see the same bytes."""

import os
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path

import pytest
from sqlalchemy import func, select

from nanny_ops.control.accounts.store import team_store
from nanny_ops.control.admin.store import team_content_store
from nanny_ops.control.db.database import Database
from nanny_ops.control.db.tables.plane import output_pieces
from nanny_ops.control.orders.store.output_store import Outputs
from nanny_ops.control.orders.store.piece_store import BATCH, PIECE
from nanny_ops.control.orders.store.shared_output_store import SharedOutputs, outputs_within
from nanny_ops.errors import Conflict, NotFound
from tests.unit.control import cluster_site
from tests.unit.control.admin.test_retention import Attic
from tests.unit.control.orders.store.test_output_store import receive

pytestmark = [pytest.mark.postgres, pytest.mark.parametrize("database", ["postgres"], indirect=True)]


@dataclass
class Two:
    """The outputs of two control planes; the first has the file ``op/r/stdout`` of an earlier release."""

    one: SharedOutputs
    two: SharedOutputs
    attic: Attic

    def rows(self) -> int:
        return self.attic.database.read_now(lambda tx: tx.connection.scalar(select(func.count(output_pieces.c.name))))


@pytest.fixture
def planes(database: Database, tmp_path: Path, now: datetime) -> Two:
    cluster_site.build(database, now)
    one, two = (SharedOutputs(tmp_path / name, database.aside) for name in ("one", "two"))
    attic = Attic(database, two, now)
    Attic(database, one, now).add("op", 100)
    return Two(one, two, attic)


def content(outputs: Outputs, name: str, order_id: str = "op") -> bytes | None:
    file = outputs.open_file(order_id, name)
    if file is None:
        return None
    with file:
        return file.read()


@pytest.mark.parametrize("size", [0, 1, PIECE, BATCH * PIECE, BATCH * PIECE + 1])
def test_a_result_is_read_at_the_other_plane(planes: Two, size: int) -> None:
    printed = (b"".join(b"%d\n" % number for number in range(size // 5 + 9)))[:size]
    receipt = receive(planes.one, printed)
    assert receive(planes.two, printed) == receipt
    assert planes.two.sizes("op", receipt) == {"stdout": size, "stderr": 0}
    assert (content(planes.two, f"{receipt}/stdout"), content(planes.two, f"{receipt}/stderr")) == (printed, b"")
    file = planes.two.open("op", receipt, "stdout")
    assert file is not None
    for start in (PIECE - 2, PIECE, size - 1, size + 1):
        file.seek(max(0, start))
        assert file.read(5) == printed[max(0, start) :][:5]
    planes.two.drop("op", receipt)
    assert (planes.one.open("op", receipt, "stdout"), planes.rows()) == (None, 0)


def test_chunks_go_to_either_plane(planes: Two) -> None:
    said = b"x\n" * (PIECE // 2 - 9) + b"https://user:hunter2@host/\nend"
    cuts = [0, *range(PIECE - 20, len(said), 5), len(said)]
    for number, (start, end) in enumerate(zip(cuts, cuts[1:], strict=False)):  # noqa: RUF007
        for _ in range(2):
            assert (planes.one, planes.two)[number % 2].append("op", "stdout", start, said[start:end]) == end
    with pytest.raises(Conflict):
        planes.one.append("op", "stdout", len(said) + 1, b"gap")
    assert (planes.one.stable_size("op", "stdout"), planes.rows()) == (len(said) - 3, 2)
    file = planes.one.open("op", None, "stdout")
    assert planes.two.append("op", "stdout", 2, b"other") == 7
    assert content(planes.one, "stdout.part") == b"x\nother"
    planes.two.settle("op")
    assert file is not None
    assert file.read() == said.replace(b"hunter2", b"*******")
    assert planes.one.open("op", None, "stdout") is None


def test_output_of_an_order_that_was_deleted_is_refused(planes: Two) -> None:
    with pytest.raises(NotFound):
        planes.one.append("gone", "stdout", 0, b"late")


def test_files_of_an_earlier_release_are_moved_from_each_directory(planes: Two, tmp_path: Path) -> None:
    planes.attic.add("other", 1)
    Outputs(tmp_path / "one").append("other", "stdout", 0, b"begun\n")
    Outputs(tmp_path / "one").append("of-another-database", "stdout", 0, b"stays\n")
    assert (content(planes.one, "r/stdout"), content(planes.two, "r/stdout")) == (b"printed", None)
    planes.one.append("other", "stdout", 6, b"more\n")
    for outputs in (planes.one, planes.two):
        for order_id in outputs.local_orders():
            outputs.move_in(order_id)
    assert (planes.one.local_orders(), planes.two.local_orders()) == (["of-another-database"], [])
    for outputs in (planes.one, planes.two):
        assert [content(outputs, "r/stdout", key) for key in ("op", "other")] == [b"printed"] * 2
        assert content(outputs, "stdout.part", "other") == b"begun\nmore\n"
    assert planes.attic.database.read_now(lambda tx: content(outputs_within(tmp_path, tx), "r/stdout")) == b"printed"


def test_a_file_that_grows_elsewhere_is_followed(planes: Two, tmp_path: Path) -> None:
    file = tmp_path / "output.txt"
    planes.one.mirror("op", file.name, file)
    assert content(planes.two, file.name) is None
    for more in (b"", b"first\n", os.urandom(PIECE), b""):
        with file.open("ab") as growing:
            growing.write(more)
        planes.one.mirror("op", file.name, file)
        assert content(planes.two, file.name) == file.read_bytes()


@pytest.mark.parametrize("by", ["outputs", "orders", "team"])
def test_shared_outputs_are_deleted_by_retention_or_with_their_team(planes: Two, by: str) -> None:
    receive(planes.one, b"printed")
    assert planes.rows()
    if by == "team":
        planes.attic.database.write_now(lambda tx: team_content_store.drop(tx, team_store.DEFAULT))
    else:
        planes.attic.prune(output_retention_days=90 * (by == "outputs"), operation_retention_days=90 * (by == "orders"))
    planes.one.move_in("op")
    assert planes.rows() == 0
