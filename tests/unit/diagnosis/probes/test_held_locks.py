"""Locks that programs give up on."""

from tests.diagnosis_faults.replay import replay


def test_a_complaint_must_be_about_the_locked_file() -> None:
    assert replay("lock-refused", {"^tail -c": "could not get lock /run/other\n" * 2}).causes == []


def test_sqlite_does_not_name_its_file() -> None:
    for path, causes in (("/srv/shop.sqlite3", ["lock-refused"]), ("/run/crond.pid", [])):
        outputs = {"^tail -c": "database is locked\n" * 2, r"^ls -l /proc/\d+/fd . head": f"l-wx 3 -> {path}"}
        assert replay("lock-refused", outputs).causes == causes
