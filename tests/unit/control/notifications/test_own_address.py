"""A control plane that loses the address of its public URL says so."""

import asyncio
from pathlib import Path

import pytest

from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.events.bus import Bus
from nanny_ops.control.fleet.own_address import AddressWatch
from nanny_ops.control.notifications.notifier import Notifier
from nanny_ops.control.settings import Settings
from tests.support.waiting import until_async
from tests.unit.control.notifications.conftest import TEAM, Site

PUBLIC, NEW = "192.0.2.50", "192.0.2.77"


@pytest.mark.parametrize(
    ("addresses", "announced"),
    [([PUBLIC, "", NEW, NEW], 1), ([NEW, NEW], 0), ([PUBLIC, NEW, PUBLIC, NEW], 2), ([PUBLIC, PUBLIC], 0)],
    ids=["new lease", "behind NAT", "moved twice", "unchanged"],
)
def test_each_move_is_announced_once(
    site: Site, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, addresses: list[str], announced: int
) -> None:
    monkeypatch.setattr(agent_store, "list_teams", lambda _tx: [TEAM])
    site.add(rules=["failures"])
    settings = Settings(public_url=f"https://{PUBLIC}:8443", data_dir=tmp_path)
    for own in addresses:  # a new watch each time, as after a reboot
        watch = AddressWatch(site.database, settings, lambda: site.now, own.__eq__, lambda _, own=own: own)
        asyncio.run(watch.tick())
    messages = site.queued()
    assert len(messages) == (announced if site.database.sqlite else 0)
    for message in messages:
        assert (message["title"], message["severity"]) == ("Control plane: address changed", "warning")
        assert f"https://{NEW}:8443/console" in str(message)


@pytest.mark.parametrize(
    "addresses", [[PUBLIC, NEW], [PUBLIC, NEW, PUBLIC], [NEW]], ids=["moved", "back", "behind NAT"]
)
async def test_links_in_messages_follow_a_move(site: Site, tmp_path: Path, addresses: list[str]) -> None:
    settings = Settings(public_url=f"https://{PUBLIC}:8443", data_dir=tmp_path)
    for own in addresses:
        await AddressWatch(site.database, settings, lambda: site.now, own.__eq__, lambda _, own=own: own).tick()
    site.add()
    site.emit("node.offline", "node/pve2")
    notifier = Notifier(site.database, Bus(), lambda: site.now, settings)
    notifier.start()
    await until_async(lambda: site.hook.posts)
    await notifier.stop()
    linked = NEW if addresses == [PUBLIC, NEW] and site.database.sqlite else PUBLIC
    assert f"https://{linked}:8443/console" in str(site.hook.accepted)
