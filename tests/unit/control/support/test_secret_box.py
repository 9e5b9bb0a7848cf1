"""Stored secrets."""

from dataclasses import replace

from nanny_ops.control.db.database import Tx
from nanny_ops.control.support.secret_box import seal, unseal


def test_only_the_same_key_purpose_and_owner_decrypt() -> None:
    tx = Tx(None, seal=b"key")
    sealed = seal(tx, b"urls", "row-1", b"hunter2")
    assert b"hunter2" not in sealed
    assert unseal(tx, b"urls", "row-1", sealed) == b"hunter2"
    assert unseal(tx, b"urls", "row-2", sealed) is None
    assert unseal(tx, b"keys", "row-1", sealed) is None
    assert unseal(replace(tx, seal=b"other"), b"urls", "row-1", sealed) is None
