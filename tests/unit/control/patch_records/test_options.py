"""Options that mean nothing are refused by name, and what an agent cannot do is not ordered of it."""

from dataclasses import asdict, replace
from datetime import datetime

import msgspec
import pytest

from nanny_ops.control.accounts.store import team_store
from nanny_ops.control.db.database import Database
from nanny_ops.control.patch_records import options
from nanny_ops.control.scripts import scripts
from nanny_ops.errors import NotFound, ValidationFailed
from nanny_ops.protocol.patch_order import Hook, PatchOptions
from nanny_ops.protocol.probe import Probe


@pytest.mark.parametrize(
    ("asked", "field"),
    [
        (PatchOptions(protect="require-snapshot"), "protect"),
        (PatchOptions(backup_storage="a b"), "backup_storage"),
        (PatchOptions(hooks=[Hook(stage="pre", script_id="x", script_url="http://elsewhere")]), "hooks"),
        (PatchOptions(hooks=[Hook(stage="pre", script_id="x", args=["a\0"])]), "hooks"),
        (PatchOptions(probes=[Probe(kind="unit")]), "probes"),
        (PatchOptions(probes=[Probe(kind="unit", unit="a b")]), "probes"),
        (PatchOptions(probes=[Probe(kind="http", url="ftp://x")]), "probes"),
        (PatchOptions(probes=[Probe(kind="http", url="http://a:b@x")]), "probes"),
        (PatchOptions(probes=[Probe(kind="command", argv=["a\0"])]), "probes"),
        (PatchOptions(probes=[Probe(kind="tcp", host="192.0.2.7", port=80)]), "probes"),
        (PatchOptions(probes=[Probe(kind="http", url="http://[2001:db8::7]:80/")]), "probes"),
    ],
)
@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_invalid_option_is_rejected_with_its_field_name(database: Database, asked: PatchOptions, field: str) -> None:
    with pytest.raises(ValidationFailed) as wrong:
        database.read_now(lambda tx: options.check(tx, asked, "host", team_store.DEFAULT))
    assert wrong.value.details["field"] == field


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_hook_must_name_an_existing_script(database: Database, now: datetime) -> None:
    database.write_now(lambda tx: scripts.ship(tx, now))
    shipped = database.read_now(lambda tx: scripts.for_families(tx, ["debian"]))
    for name, there in ((shipped.id, True), ("none", False)):
        asked = PatchOptions(hooks=[Hook(stage="post", script_id=name)])
        if there:
            database.read_now(lambda tx, asked=asked: options.check(tx, asked, "lxc:100", team_store.DEFAULT))
        else:
            with pytest.raises(NotFound):
                database.read_now(lambda tx, asked=asked: options.check(tx, asked, "lxc:100", team_store.DEFAULT))


def test_only_non_default_options_are_stored_and_they_round_trip() -> None:
    assert options.to_stored(PatchOptions()) == {}
    asked = PatchOptions(
        protect="require-backup",
        hooks=[Hook(stage="pre", script_id="check-1", args=["-x"])],
        probes=[Probe(kind="tcp", port=80)],
    )
    kept = options.to_stored(asked)
    assert set(kept) == {"protect", "hooks", "probes"}
    back = msgspec.convert(kept, PatchOptions)
    assert back.hooks[0].script_url == "/api/patches/check-1/script"
    assert asdict(replace(back, hooks=[replace(back.hooks[0], script_url="")])) == asdict(asked)
