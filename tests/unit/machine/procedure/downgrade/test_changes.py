"""Which changes of data files count as a conversion or a loss, wherever the file is in its folder."""

from dataclasses import replace

import pytest

from nanny_ops.machine.procedure.downgrade.migration import changes, data_files
from nanny_ops.machine.procedure.downgrade.migration.data_files import DataFile, Folder
from nanny_ops.machine.procedure.target_query import QueryResult

pytestmark = pytest.mark.safeguard

IDLE = DataFile(inode=1, size=100, is_text=True, magic="m", first_line="a")
ACTIVE = replace(IDLE, is_active=True)
#: Files that do not change, and come first.
OTHERS = {"/d/empty": DataFile(inode=8, size=0), "/d/same": replace(IDLE, inode=9)}


def folder(file: DataFile | None, name: str = "/d/file", *, is_cut: bool = False) -> Folder:
    return Folder(files=OTHERS | ({name: file} if file else {}), is_cut=is_cut)


@pytest.mark.parametrize(
    ("old", "after", "how"),
    [
        (IDLE, folder(IDLE), ""),
        (replace(ACTIVE, schema="1"), folder(replace(ACTIVE, schema="2")), "has another database schema"),
        (replace(IDLE, schema="1"), folder(replace(IDLE, schema="1", inode=2, size=7)), ""),
        (IDLE, folder(replace(IDLE, first_line="b")), "was rewritten"),
        (ACTIVE, folder(replace(ACTIVE, first_line="b")), ""),
        (IDLE, folder(replace(IDLE, inode=2, size=7)), "was replaced"),
        (IDLE, folder(replace(IDLE, inode=2)), ""),
        (ACTIVE, folder(replace(ACTIVE, inode=2, size=7)), ""),
        (ACTIVE, folder(replace(ACTIVE, inode=2, magic="n")), "was replaced by a file of another format"),
        (replace(ACTIVE, is_written_in_place=True), folder(replace(ACTIVE, inode=2, size=7)), "was replaced"),
        (ACTIVE, folder(ACTIVE, "/d/old/file"), "was moved"),
        (IDLE, folder(None), "was removed"),
        (ACTIVE, folder(None), ""),
        (IDLE, folder(None, is_cut=True), ""),
    ],
)
def test_a_conversion_is_told_from_the_ordinary_work_of_a_service(old: DataFile, after: Folder, how: str) -> None:
    assert changes.conversion("/d", folder(old), after) == (how and f"/d/file {how}.")


@pytest.mark.parametrize(
    ("old", "size", "is_destroyed"),
    [(IDLE, 100, False), (IDLE, 99, True), (IDLE, None, True), (ACTIVE, 51, False), (ACTIVE, 50, True)],
)
def test_a_file_that_shrinks_in_a_downgrade_counts_as_destroyed(
    old: DataFile, size: int | None, is_destroyed: bool
) -> None:
    before, after = folder(old), folder(None if size is None else replace(old, size=size))
    first = {"/d/queue": replace(ACTIVE, inode=7)}  # it has filled since the patch, and is emptied now
    found = changes.shrinkage(before, Folder(files=first | before.files), after)
    assert found.destroyed == ["/d/file"] * is_destroyed


@pytest.mark.parametrize(("version", "is_destroyed"), [("2", False), ("1", True)])
def test_a_file_from_after_the_patch_is_destroyed_if_it_is_emptied_into_another_format(
    version: str, is_destroyed: bool
) -> None:
    before, after = folder(replace(ACTIVE, version="2")), folder(replace(ACTIVE, size=9, version=version))
    assert changes.shrinkage(folder(None), before, after).destroyed == ["/d/file"] * is_destroyed


@pytest.mark.parametrize(
    ("code", "end", "is_read"), [(0, "end\n", True), (0, "", False), (1, "end\n", False), (None, "end\n", False)]
)
def test_a_list_that_has_failed_or_is_cut_off_is_no_list(code: int | None, end: str, is_read: bool) -> None:
    listing = data_files.parse(QueryResult(code=code, output=f"folder\t/d\tapp\t0\n{end}", complete=True))
    assert listing == ({"/d": Folder(programs=["app"])} if is_read else None)


@pytest.mark.parametrize(
    ("name", "old", "new_name", "new", "is_sign"),
    [
        pytest.param("/d/new/mail", ACTIVE, "/d/cur/mail", ACTIVE, False, id="mail moves"),
        pytest.param("/d/sub/file", IDLE, "/d/old/file", IDLE, True, id="an idle file moves"),
        pytest.param("/d/file", ACTIVE, "/d/next", replace(ACTIVE, inode=2), False, id="another file"),
        pytest.param("/d/file", ACTIVE, "/d/next", replace(ACTIVE, magic="n"), False, id="its inode is reused"),
        pytest.param("/d/file", ACTIVE, "/d/next", replace(ACTIVE, size=99), False, id="by a smaller file"),
        pytest.param("/d/file", replace(ACTIVE, inode=9), "/d/next", ACTIVE, False, id="an earlier link stays"),
        pytest.param("/d/file", replace(IDLE, size=0), "/d/next", replace(IDLE, inode=2), False, id="it was empty"),
        pytest.param("/d/dump.rdb", IDLE, "/d/dump.rdb", replace(IDLE, inode=2, size=7), False, id="Redis saves"),
        pytest.param("/d/dump.rdb", IDLE, "/d/dump.rdb", replace(IDLE, inode=2, magic="n"), True, id="in a new format"),
    ],
)
def test_the_place_and_the_name_of_a_file_decide_whether_its_change_is_a_sign(
    name: str, old: DataFile, new_name: str, new: DataFile, is_sign: bool
) -> None:
    assert bool(changes.conversion("/d", folder(old, name), folder(new, new_name))) is is_sign


@pytest.mark.parametrize("field", ["schema", "version"])
@pytest.mark.parametrize(
    ("old", "new", "starts", "is_sign"),
    [
        ("1", "2", (100, 103), True),
        ("1", "2", (100, 102), False),
        ("1", "2", (100, 0), True),
        ("1", "2", (0, 0), True),
        ("1", "1", (100, 900), False),
        ("", "2", (100, 900), False),
        ("1", "", (100, 900), False),
        ("1", None, (100, 900), False),
    ],
)
def test_a_later_change_of_format_counts_unless_the_same_process_is_known_to_run(
    field: str, old: str, new: str | None, starts: tuple[int, int], is_sign: bool
) -> None:
    before = Folder(files={"/d/gone": IDLE} | folder(replace(IDLE, **{field: old})).files, started=starts[0])
    after = replace(folder(None if new is None else replace(IDLE, **{field: new})), started=starts[1])
    assert bool(changes.later_conversion(before, after)) is is_sign


@pytest.mark.parametrize(
    ("first", "after", "destroyed"),
    [
        pytest.param(IDLE, folder(None, is_cut=True), [], id="beyond the end of the list"),
        pytest.param(IDLE, folder(replace(IDLE, size=9), is_cut=True), ["/d/file"], id="within a cut list"),
        pytest.param(ACTIVE, folder(None), [], id="an active file is gone"),
        pytest.param(replace(IDLE, size=9), folder(replace(IDLE, size=9)), [], id="as small as before the patch"),
        pytest.param(IDLE, Folder(), ["/d/same", "/d/file"], id="the folder is gone"),
    ],
)
def test_a_file_is_destroyed_only_if_it_is_known_to_have_less_than_before_the_patch(
    first: DataFile, after: Folder, destroyed: list[str]
) -> None:
    assert changes.shrinkage(folder(first), folder(IDLE), after).destroyed == destroyed
