"""A report of a play belongs to a team, as runs do."""

from nanny_ops.control.db.tables.play_report import play_reports


def test_every_row_has_its_team() -> None:
    assert not play_reports.c.team_id.nullable
