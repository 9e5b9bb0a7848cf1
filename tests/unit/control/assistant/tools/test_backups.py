from tests.unit.control.assistant.site import Site


def test_a_guest_needs_a_job_and_a_recent_backup(known: Site) -> None:
    found = known.call("backup_coverage")
    assert (found.subjects, found.unknown) == (["web2", "wiki"], ["backup"])
    assert found.summary.endswith("Without a job: 1; without such a backup: 2.")
    assert [row["last_backup"] for row in found.rows] == ["never", "2026-01-21 02:00 UTC"]
    assert (
        known.call("backup_coverage", days=11).subjects
        == known.call("backup_coverage", require="job").subjects
        == ["web2"]
    )


def test_snapshots_are_listed_from_an_age(known: Site) -> None:
    assert [(row["snapshot"], row["age_days"]) for row in known.call("snapshot_age_audit").rows] == [
        ("pre-upgrade", 40)
    ]
    assert known.call("snapshot_age_audit", days=0).total == 2


def test_a_failing_replication_has_its_error(known: Site) -> None:
    assert [(row["name"], row["error"]) for row in known.call("replication_status").rows] == [("wiki", "no space")]
