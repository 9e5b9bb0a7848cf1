"""Each team's SSH key is its own, lies sealed, and is what ssh-keygen takes it for."""

import subprocess
from datetime import datetime
from pathlib import Path

import pytest

from nanny_ops.control.accounts import team_key
from nanny_ops.control.accounts.store import team_store
from nanny_ops.control.admin import account
from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.settings import Settings
from nanny_ops.errors import Conflict, NotConfigured
from nanny_ops.protocol.team import TeamKey
from nanny_ops.protocol.text.clock import EPOCH
from tests.support.processes import TIME_LIMIT
from tests.support.programs import need_program

UNSET = Settings()


@pytest.fixture
def site(database: Database) -> Database:
    """Return a store with two teams."""

    def step(tx: Tx) -> None:
        team_store.ensure_default(tx, EPOCH)
        team_store.add(tx, "team-lab", "lab", EPOCH)

    database.write_now(step)
    return database


def keygen(*arguments: str | Path) -> str:
    return subprocess.run(
        [need_program("ssh-keygen"), *arguments], check=True, capture_output=True, text=True, timeout=TIME_LIMIT
    ).stdout


def test_a_run_gets_the_key_that_is_shown(site: Database, now: datetime, tmp_path: Path) -> None:
    private = site.write_now(lambda tx: team_key.private(tx, "team-lab", UNSET, now))
    shown = site.write_now(lambda tx: team_key.get_public_key(tx, account.local(tx), "lab", UNSET))
    assert shown is not None
    file = tmp_path / "key"
    file.touch(mode=0o600)
    file.write_text(private)
    assert keygen("-y", "-f", file).split()[:2] == shown.public_key.split()[:2]
    assert shown.fingerprint in keygen("-l", "-f", file)
    known = site.read_now(lambda tx: team_store.key(tx, "team-lab"))
    assert known is not None
    assert b"OPENSSH" not in known.sealed


def test_key_sealed_with_another_secret_suggests_renew(site: Database, now: datetime) -> None:
    site.write_now(lambda tx: team_key.make(tx, account.local(tx), "lab", now))

    def other(tx: Tx) -> str:
        tx.seal = b"another secret"
        return team_key.private(tx, "team-lab", UNSET, now)

    with pytest.raises(NotConfigured, match="--renew"):
        site.write_now(other)


def test_the_first_team_keeps_the_key_that_is_set(site: Database, now: datetime, tmp_path: Path) -> None:
    def shown(settings: Settings) -> TeamKey | None:
        return site.read_now(lambda tx: team_key.get_public_key(tx, account.local(tx), "default", settings))

    assert shown(UNSET) is None
    assert site.write_now(lambda tx: team_key.private(tx, team_store.DEFAULT, UNSET, now)) == ""
    for kind, phrase in (("ed25519", ""), ("rsa", ""), ("ecdsa", "a pass phrase")):
        file = tmp_path / kind
        keygen("-q", "-t", kind, "-b", "2048" if kind == "rsa" else "256", "-N", phrase, "-f", file)
        given = Settings(playbook_ssh_key_file=file)
        told = shown(given)
        assert told is not None
        assert told.public_key.split()[1] == file.with_suffix(".pub").read_text().split()[1], kind
        assert site.write_now(lambda tx, given=given: team_key.private(tx, team_store.DEFAULT, given, now)) == ""  # type: ignore[misc]
        with pytest.raises(Conflict, match="playbook_ssh_key_file"):
            site.write_now(lambda tx, given=given: team_key.renew(tx, account.local(tx), "default", given, now))  # type: ignore[misc]
    file.with_suffix(".pub").unlink()
    with pytest.raises(NotConfigured, match=r"\.pub"):
        shown(Settings(playbook_ssh_key_file=file))
