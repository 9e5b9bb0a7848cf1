"""What the CLI and the console say of a guest that needs repair, until it is repaired or its loss is accepted."""

from collections.abc import Iterator
from datetime import datetime
from typing import Any

import pytest
from fastapi.testclient import TestClient
from typer.testing import CliRunner

from nanny_ops.cli.operator.fleet import status
from nanny_ops.cli.operator.main import app
from nanny_ops.cli.operator.patching import order, patch_now
from nanny_ops.cli.operator.schedules import schedule
from nanny_ops.client import Client
from nanny_ops.control.fleet.store import proxmox_store
from nanny_ops.protocol.patch_report import ServiceChange
from tests.fakes.simulated_fleet import SimulatedFleet
from tests.support.operator_client import submit

CHECK = ServiceChange(kind="check", name="cart", how="failed", lost=True, text="The check cart is critical now")


def said(line: str, code: int | None = 0) -> str:
    done = CliRunner().invoke(app, line)
    assert code in (None, done.exit_code), (done.output, done.exception)
    return " ".join(done.stdout.split())


@pytest.fixture
def sim(fleet: TestClient, order_command: object, now: datetime, monkeypatch: pytest.MonkeyPatch) -> SimulatedFleet:
    """A patch has broken shop."""
    control = fleet.app.state.control
    made = SimulatedFleet(control.database, now)
    made.by_vmid.update(dict.fromkeys(range(100, 110)))  # the numbers of the first cluster are taken
    made.add_cluster("home", ["n1"], {"shop": "service-shop", "twin": "service-shop"})
    control.clock = lambda: made.now

    def watch(*_: Any) -> Iterator[tuple[str, dict[str, Any]]]:
        for _step in range(40):
            made.run(30)
            yield "", {}

    monkeypatch.setattr(Client, "watch", watch)
    for module in (status, patch_now, schedule):
        monkeypatch.setattr(module, "connect", order.connect)
    shop = made.machines["shop"]
    shop.outcome, shop.reported = "unhealthy", {"service_changes": [CHECK], "lost_abilities": {"cart": ["ok"]}}
    said("patch shop --yes", None)
    made.run(30)
    shop.outcome, shop.packages, shop.reported = "nothing_to_do", {}, {}
    return made


def test_patch_and_status_tell_a_broken_guest_from_a_repaired_one(sim: SimulatedFleet) -> None:
    assert "shop still needs repair" in said("patch shop --yes", 18)
    assert "shop: needs repair" in said("status")
    sim.machines["shop"].reported = {"abilities": {"cart": ["ok"]}}
    assert "shop no longer needs repair" in said("patch shop --yes")
    assert "needs repair" not in said("status")


@pytest.mark.usefixtures("sim")
def test_the_cli_accepts_a_loss_but_not_in_a_dry_run() -> None:
    said("patch shop --dry-run --accept-failure")
    assert "The earlier failure of shop is accepted" in said("patch shop --yes --accept-failure")
    assert "shop had no failure to accept" in said("patch shop --yes --accept-failure")


def test_the_page_of_the_guest_is_marked_until_its_loss_is_accepted(sim: SimulatedFleet, console: TestClient) -> None:
    guest = sim.database.read_now(lambda tx: proxmox_store.known_guest(tx, "home", 110))
    page = f"/console/guests/{guest.id}"
    assert "<strong>Needs repair</strong>" in console.get(page).text
    assert 'name="accept_loss"' in console.get(f"{page}/patch").text
    submit(console, f"{page}/patch", f"{page}/patch", accept_loss="true")
    assert "needs repair" not in console.get(page).text


@pytest.mark.usefixtures("sim")
def test_a_schedule_promises_no_patch_to_the_guest_or_its_partner(fleet: TestClient, console: TestClient) -> None:
    said("schedule add shops sat 02:00 --tag service-shop --careful")
    preview = said("schedule preview shops")
    assert ("Only after a repair: shop and twin." in preview, "To patch" in preview) == (True, False)
    (stored,) = fleet.get("/api/schedules").json()["items"]
    assert console.get(f"/console/schedules/{stored['id']}").text.count(">skipped<") == 2
