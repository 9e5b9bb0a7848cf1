"""What tells a kept state from the snapshot or backup of a patch."""

import pytest

from nanny_ops.protocol import kept_state, snapshot
from nanny_ops.protocol.kept_state import Change, KeptState

pytestmark = pytest.mark.safeguard


@pytest.mark.parametrize(
    ("before", "is_last_copy", "has_discarded_data"),
    [("rollback", False, True), ("downgrade", True, True), ("downgrade", False, False)],
)
def test_a_state_has_discarded_data_after_a_rollback_or_a_destructive_downgrade(
    before: Change, is_last_copy: bool, has_discarded_data: bool
) -> None:
    state = KeptState(name="nanny-kept-1", method="snapshot", before=before, made_at="", is_last_copy=is_last_copy)
    assert state.has_discarded_data is has_discarded_data


@pytest.mark.parametrize(
    ("name", "is_kept", "method"),
    [
        ("nanny-kept-1", True, "snapshot"),
        ("nanny-kept-1-zfs", True, "stream"),
        ("nanny-kept-zfs-1", True, "snapshot"),
        ("nanny-1", False, "snapshot"),
        ("my-nanny-kept-1", False, "snapshot"),
        ("tank:backup/101-zfs", False, "backup"),
    ],
)
def test_a_name_tells_whether_and_how_a_state_is_kept(name: str, is_kept: bool, method: str) -> None:
    assert (kept_state.is_kept_state(name), kept_state.method_of(name)) == (is_kept, method)


@pytest.mark.parametrize(
    ("text", "is_kept"),
    [
        (kept_state.description("op-1", "rollback"), True),
        (kept_state.description("op-1", "downgrade"), True),
        (snapshot.description("op-1"), False),
        (snapshot.backup_note("op-1"), False),
    ],
    ids=["rollback", "downgrade", "snapshot of a patch", "backup of a patch"],
)
def test_a_description_tells_a_kept_state_and_names_its_maker(text: str, is_kept: bool) -> None:
    assert (kept_state.is_description(text), snapshot.maker_of(text)) == (is_kept, "op-1")
