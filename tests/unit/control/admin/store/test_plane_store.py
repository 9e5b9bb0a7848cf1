"""Control planes that join a PostgreSQL database: which are refused, and which signing key they all end up with."""

import asyncio
import shutil
from collections.abc import AsyncIterator
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from pathlib import Path
from typing import Any

import pytest
from sqlalchemy import select, text

from nanny_ops.control.accounts import audit
from nanny_ops.control.admin import pairing, planes
from nanny_ops.control.admin.membership import Membership
from nanny_ops.control.app import open_database, prepare
from nanny_ops.control.db.database import Database
from nanny_ops.control.db.tables.plane import shared_keys
from nanny_ops.control.events.peers import Peers
from nanny_ops.control.scripts import signature, signing
from nanny_ops.control.scripts.signing import Signer
from nanny_ops.control.settings import Settings
from nanny_ops.errors import SettingsError

pytestmark = [pytest.mark.anyio, pytest.mark.postgres, pytest.mark.parametrize("database", ["postgres"], indirect=True)]
KEY, OTHER_KEY = "k" * 64, "o" * 64


@dataclass
class Member:
    """A control plane as far as the others see it."""

    settings: Settings
    database: Database
    peers: Peers
    membership: Membership
    signers: list[Signer]

    @property
    def key_id(self) -> str:
        return self.signers[-1].key_id


@dataclass
class Site:
    """Starts and stops them."""

    url: str
    home: Path
    now: datetime
    running: list[Member] = field(default_factory=list)

    def make(self, name: str, secret: str = KEY, **values: Any) -> Member:
        settings = Settings(data_dir=self.home / name, database_url=self.url, secret_key=secret, **values)
        database, signers = open_database(settings), list[Signer]()
        peers = Peers(database)
        membership = Membership(database, settings, peers, signers.append, lambda: self.now)
        self.running.append(Member(settings, database, peers, membership, signers))
        return self.running[-1]

    async def start(self, name: str, secret: str = KEY, **values: Any) -> Member:
        member = self.make(name, secret, **values)
        await asyncio.to_thread(prepare, member.database)
        member.database.start()
        await member.peers.start()
        await member.membership.join()
        return member

    async def stop(self) -> None:
        while self.running:
            member = self.running.pop()
            await member.peers.stop()
            await member.membership.stop()
            member.database.close()

    def as_released(self, name: str) -> str:
        """Leave what an earlier release left, and return the id of its signing key."""
        member, self.now = self.make(name), self.now + timedelta(seconds=1)
        signer = signing.load_signer(member.settings.data_dir)
        member.database.write_now(lambda tx: signature.adopt(tx, signer, self.now))
        member.database.write_now(lambda tx: audit.note(tx, "login", "somebody", self.now))
        return signer.key_id

    def accept(self, name: str, secret: str) -> list[str]:
        member = self.make(name, secret)
        return member.database.write_now(lambda tx: pairing.accept_key(tx, member.settings, self.now))


@pytest.fixture
async def site(database: Database, tmp_path: Path, now: datetime) -> AsyncIterator[Site]:
    made = Site(database.url, tmp_path, now)
    yield made
    await made.stop()


async def test_control_planes_starting_together_share_one_encrypted_key(site: Site) -> None:
    members = await asyncio.gather(*(site.start(name) for name in "abc"))
    assert len({member.key_id for member in members}) == 1
    pem = (site.home / "c" / signing.FILE).read_bytes()
    stored = await members[0].database.read(lambda tx: tx.connection.scalar(select(shared_keys.c.sealed)))
    assert pem.splitlines()[1] not in stored


async def test_another_secret_key_is_refused_until_it_is_accepted(site: Site) -> None:
    key_id = (await site.start("a")).key_id
    with pytest.raises(SettingsError, match=rf"{site.home}/a, .* Copy secret.key .* to {site.home}/b/secret.key"):
        await site.start("b", "")
    with pytest.raises(SettingsError, match="runs with another secret key"):
        site.accept("b", OTHER_KEY)
    await site.start("b")
    await site.stop()
    with pytest.raises(SettingsError, match="db accept-key"):
        await site.start("a", OTHER_KEY)
    assert [place.rpartition("/")[2] for place in site.accept("a", OTHER_KEY)] == ["b"]
    assert (await site.start("a", OTHER_KEY)).key_id == key_id
    with pytest.raises(SettingsError):
        await site.start("b")


async def test_a_plane_that_is_alone_keeps_its_signing_key_with_an_accepted_secret_key(site: Site) -> None:
    key_id = site.as_released("a")
    for secret in (OTHER_KEY, KEY, ""):
        with pytest.raises(SettingsError, match="db restore"):
            await site.start("a", secret)
        site.accept("a", secret)
        assert (await site.start("a", secret)).key_id == key_id
        await site.stop()


async def test_a_new_plane_does_not_impose_its_secret_on_the_database_of_an_earlier_release(site: Site) -> None:
    site.as_released("a")
    with pytest.raises(SettingsError, match="is not the key of this database"):
        await site.start("b", OTHER_KEY)
    site.accept("b", OTHER_KEY)
    await site.start("b", OTHER_KEY)


@pytest.mark.parametrize("order", ["abc", "cba"])
async def test_of_the_signing_keys_of_an_earlier_release_the_oldest_stays(site: Site, order: str) -> None:
    oldest, newer = site.as_released("a"), site.as_released("b")
    site.now += timedelta(days=1)
    members = [await site.start(name) for name in order]
    for member in members:
        await member.membership.beat()
    assert {member.key_id for member in members} == {oldest}
    assert (site.home / "b" / f"signing.key.{newer}").exists()


async def test_a_signing_key_that_is_moved_away_is_replaced_for_all(site: Site) -> None:
    old = (await site.start("a")).key_id
    await site.start("b")
    await site.stop()
    (site.home / "a" / signing.FILE).unlink()
    assert (await site.start("a")).key_id == (await site.start("b")).key_id != old


async def test_a_data_directory_may_be_shared_and_a_copy_gets_an_id_of_its_own(site: Site) -> None:
    first, home = await site.start("a"), (site.home / "a/playbooks/home").read_text()
    (site.home / "mounted").symlink_to(site.home / "a")
    await site.start("mounted")
    shutil.copytree(site.home / "a", site.home / "clone")
    (site.home / "clone" / signing.FILE).unlink()
    assert (await site.start("clone")).key_id == first.key_id
    homes = [(site.home / name / "playbooks/home").read_text() for name in ("a", "clone")]
    assert homes[0] == home != homes[1]


async def test_messages_need_the_secret_key_and_outlive_a_lost_connection(site: Site, database: Database) -> None:
    first, second, stranger = await site.start("a"), await site.start("b"), site.make("c", OTHER_KEY)
    heard: list[str] = []
    second.peers.on("word", heard.append)
    await stranger.peers.start()
    end = "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE query ~ '^(LISTEN .*peers|SELECT pg_notify)'"
    for word in ("before", "after"):
        while heard.count(word) < 3:
            stranger.peers.tell("word", "forged")
            first.peers.tell("word", word)
            await asyncio.sleep(0.05)
        assert await database.read(lambda tx: tx.connection.execute(text(end)).all())
    assert set(heard) == {"before", "after"}


async def test_setting_differences_between_control_planes_are_reported(site: Site) -> None:
    for name in ("one", "two"):
        (site.home / name).mkdir()
        (site.home / name / "nanny-agent.deb").write_text("the same")
    first = await site.start("a", package_dir=site.home / "one")
    second = await site.start("b", package_dir=site.home / "two", port=1)

    async def problems() -> list[str]:
        for member in (first, second, first):
            await member.membership.beat()
        return list(first.membership.problems().values())

    assert await problems() == [""]
    (site.home / "two" / "nanny-agent.deb").write_text("another build")
    vars(second.settings).update(second_factor="required")
    assert "in second_factor, the files in package_dir;" in (await problems())[0]
    with pytest.raises(SettingsError, match="Stop the other control planes first"):
        await first.database.read(lambda tx: planes.require_all_down(tx, first.settings, site.now))
    site.now += planes.DOWN_AFTER
    assert "has not run since" in next(iter(first.membership.problems().values()))
    await first.database.read(lambda tx: planes.require_all_down(tx, first.settings, site.now))
