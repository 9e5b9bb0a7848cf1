"""Which kept states a result offers for recovery."""

from nanny_ops.protocol import data_loss
from nanny_ops.protocol.kept_state import KeptState


def test_the_intact_copy_is_offered_and_told_from_the_one_that_a_downgrade_has_damaged() -> None:
    common = {"method": "snapshot", "close_command": "umount"}
    intact = KeptState(
        name="a", before="downgrade", made_at="2027-01-11T09:00:00Z", open_command="open a", is_last_copy=True, **common
    )
    damaged = KeptState(name="b", before="rollback", made_at="2027-01-11T09:01:00Z", open_command="open b", **common)
    told = data_loss.kept([intact, damaged])
    assert [line for line in told.values("recovery") if line.startswith("open")] == ["open a", "open b"]
    assert [("intact" in one, "damaged" in one) for one in told.values("kept_state")] == [(True, False), (False, True)]
    assert "damaged" not in str(data_loss.kept([damaged]).values("kept_state"))
