"""One simulated guest, and an admin who works on it through the API and the console of the real control plane.

The cluster, the agent and the virtual time are those of ``tests/fakes/night``.
"""

import asyncio
import io
from collections.abc import Awaitable, Callable
from dataclasses import replace
from datetime import timedelta
from typing import Any

from nanny_ops.control.advisories.feeds import catalogue as feed_catalogue
from nanny_ops.control.advisories.refresh import Delivery
from nanny_ops.control.assistant import registry
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet.store import patch_status_store
from nanny_ops.control.fleet.store.patch_status_store import PatchStatus
from nanny_ops.control.update_status import scheduled_scan
from nanny_ops.protocol.assistant import ToolResult
from tests.fakes import advisory_feeds
from tests.fakes.night.console import Console
from tests.fakes.night.guest import INIT, LIBRARY, NEW
from tests.fakes.night.plane import ADMIN, TEAM
from tests.fakes.night.play import Night, staged
from tests.fakes.night.saved import published
from tests.fakes.night.scenario import Scenario

NAME, CVE = "wiki", "CVE-2099-0001"
#: Nothing fails. The new init system needs a reboot.
CALM = Scenario(guests=(NAME,), offered=(LIBRARY, INIT), under_ha=())
#: Seconds after which a plot counts as hanging.
_PATIENCE = 6 * 3600


def attend(plot: Callable[["AttendedGuest"], Awaitable[None]], scenario: Scenario = CALM) -> None:
    """Run a plot; a failure has the story as a note."""

    async def story(night: Night) -> None:
        try:
            await night.begin()
            site = AttendedGuest(night)
            async with site.http, asyncio.timeout(_PATIENCE):
                await site.set_up()
                await plot(site)
            assert night.stage.crashes == []
        except Exception as error:
            error.add_note("\n".join(night.stage.story))
            raise
        finally:
            await night.stage.clear()

    staged(scenario, story)


class AttendedGuest(Console):
    """``guest`` is the truth; all else is asked of the product."""

    def __init__(self, night: Night) -> None:
        super().__init__(night.plane)
        self.night = night
        self.guest = night.cluster.named(NAME)
        self.guest.origin = "Debian"
        self.id = night.admin.commands.id_of(self.guest.entry.vmid)
        self._database, self._now = night.plane.database, night.stage.plane_time

    async def set_up(self) -> None:
        """Remove the schedule, so that only the admin acts, and import a CVE that the new library fixes."""
        await self.sign_in()
        await self.call("DELETE", "schedules/nightly")
        feed = advisory_feeds.debian({LIBRARY: {CVE: {"trixie": advisory_feeds.fixed(published(LIBRARY, NEW))}}})
        delivery = Delivery(source="test", fetched_at=self._now())
        await self.control.refresher.take(feed_catalogue.named("debian"), io.BytesIO(feed), delivery)
        await self.settle()

    def tool(self, name: str, **arguments: Any) -> ToolResult:
        settings = self.control.settings
        return self._database.read_now(lambda tx: registry.call(tx, ADMIN, settings, self._now(), name, arguments))

    @property
    def target(self) -> dict[str, Any]:
        """The fields that name the guest in an order."""
        return {"agent_id": self.guest.entry.node, "vmid": str(self.guest.entry.vmid)}

    async def finish(self, *, matches: bool = True) -> None:
        """Wait until all tasks have ended, and let the resting matcher run; no update check is started."""
        await asyncio.sleep(20)
        while self.night.plane.has_work():
            await asyncio.sleep(20)
        if matches:
            await self.control.matcher.run()
        await self.sign_in()

    async def settle(self) -> bool:
        """Run the update checks that the control plane finds due, and return whether there were any."""
        were_due = False
        while self._database.write_now(self._place_due_checks):
            were_due = True
            await self.finish()
        return were_due

    def _place_due_checks(self, tx: Tx) -> bool:
        """Order them, except those of the nodes, whose packages are not simulated."""
        due = scheduled_scan.find_due(tx, timedelta(days=7), self._now(), of_new=True)
        due += scheduled_scan.find_due(tx, timedelta(days=7), self._now())
        for host in (one for one in due if not one.vmid):
            status = patch_status_store.find(tx, host.scope, host.key) or PatchStatus(host.scope, host.key, TEAM)
            patch_status_store.put(tx, replace(status, tried_at=self._now()))
        scheduled_scan.place(tx, [one for one in due if one.vmid], self._now())
        return bool(due)
