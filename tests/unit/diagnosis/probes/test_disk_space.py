"""What fills a file system."""

from tests.diagnosis_faults.replay import replay


def test_many_small_files_are_reported_as_their_directory() -> None:
    sizes = "32000\t/srv\n31000\t/srv/dump\n3000\t/srv/dump/a\n3000\t/srv/dump/b\n"
    assert replay("disk-full", {"^du": sizes}).rows("disk_space")[0]["largest"] == "/srv/dump"


def test_a_search_that_times_out_leaves_the_cause() -> None:
    played = replay("disk-full", {"^du": {"status": "timeout"}})
    assert played.causes == ["disk-full"]
    assert "disk space: what fills /srv: du timed out" in played.diagnosis.unchecked


def test_a_deleted_file_that_is_only_mapped_is_found() -> None:
    line = "/proc/1/maps:7f0000000000-7f0002000000 r--s 00000000 00:2a 7    {} (deleted)".format
    for path, cause in (("/srv/index", "deleted-open-file"), ("/usr/lib/libssl.so.3", "disk-full")):
        assert replay("disk-full", {"^du": "16\t/srv", "/maps": line(path)}).causes == [cause]


def test_a_disk_that_will_be_full_in_minutes_is_a_cause() -> None:
    for later, causes in ((780, ["disk-full"]), (799, [])):
        outputs = {"stat -f .* /srv ": [f"4096 10000 {free} {free} 900 800" for free in (800, later)]}
        assert replay("disk-full", outputs).causes == causes
