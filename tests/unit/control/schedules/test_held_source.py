"""A night holds two packages of one source, beside a pin in the guest's apt. The agents' results are synthetic."""

import re
from collections.abc import Iterator
from datetime import datetime
from typing import Any

import pytest
from fastapi.testclient import TestClient
from sqlalchemy import delete
from typer.testing import CliRunner

from nanny_ops import __version__
from nanny_ops.cli.operator.fleet import status, updates
from nanny_ops.cli.operator.main import app
from nanny_ops.cli.operator.patching import hold, order, patch, patch_now, patch_view
from nanny_ops.cli.operator.rollouts import rollout
from nanny_ops.cli.operator.support import short_id
from nanny_ops.client import Client
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.tables.proxmox import guests
from nanny_ops.errors import NotFound
from tests.fakes.packaged_fleet import PackagedFleet
from tests.support.operator_client import click, submit
from tests.unit.control.console.test_advice import needless_commands, pages

PACKAGES = ["libweb", "libweb-common", "libms", "cart", "vim"]
pytestmark = pytest.mark.usefixtures("sim")


@pytest.fixture
def sim(fleet: TestClient, order_command: object, now: datetime, monkeypatch: pytest.MonkeyPatch) -> PackagedFleet:
    """libweb breaks shop, and so does cart, which has the same version and another source."""
    control = fleet.app.state.control
    control.database.write_now(lambda tx: tx.connection.execute(delete(guests)))
    made = PackagedFleet(control.database, now, {"shop": PACKAGES})
    made.publish(*PACKAGES)
    shop = made.guests["shop"]
    shop.broken_by, shop.sources, shop.pinned = {("libweb", 2), ("cart", 2)}, {"libweb-common": "libweb"}, {"libms"}
    shop.has_saved_packages = True
    made.schedule()
    made.check()
    made.run(6 * 3600)

    def watch(*_: Any) -> Iterator[tuple[str, dict[str, Any]]]:
        for _step in range(40):
            made.run(10)
            yield "", {}

    monkeypatch.setattr(Client, "watch", watch)
    for module in (status, updates, hold, patch, patch_now, rollout, short_id):
        monkeypatch.setattr(module, "connect", order.connect)
    return made


def said(line: str) -> str:
    return " ".join(CliRunner().invoke(app, line, catch_exceptions=False).output.split())


def test_a_release_names_the_rest_of_its_source_and_keeps_the_proof(sim: PackagedFleet) -> None:
    assert "broke shop (confirmed), together with libweb" in said("hold show libweb-common")
    assert "together" not in said("hold show cart")
    first = sim.targets(sim.runs()[-1].rollout_id)["shop"].orders["patch"]

    def causes() -> list[str]:
        return re.findall(r"Cause: .*?\(confirmed", said(f"patch show {first}"))

    assert (before := causes())
    assert "libweb-common 2 is still held for shop" in said("hold remove 'libweb 2'")
    assert causes() == before
    assert "still held" not in said("hold remove 'libweb-common 2'")
    assert list(sim.suspects()) == ["cart"]
    assert causes() == before
    sim.guests["shop"].broken_by.clear()
    sim.order("shop")
    assert sim.pending() == {"shop": ["libms", "cart"]}


@pytest.mark.parametrize("path", ["{id}", "{id}/targets/{guest_id}"])
def test_a_program_releases_each_listed_hold_in_turn(sim: PackagedFleet, fleet: TestClient, path: str) -> None:
    holds = fleet.get("/api/package-exceptions?suspects=true").json()["items"]
    answers = [fleet.delete(f"/api/package-exceptions/{path.format(**one)}") for one in holds]
    assert [answer.status_code for answer in answers] == [200, 200, 200]
    assert not sim.suspects()


def test_a_script_releases_each_id_in_turn(sim: PackagedFleet) -> None:
    codes = [CliRunner().invoke(app, ["hold", "remove", one.id]).exit_code for one in sim.suspects().values()]
    assert codes == [0, 0, 0]


def test_the_command_in_the_mail_lets_the_fix_in(sim: PackagedFleet) -> None:
    (command,) = re.findall("nanny-ops (hold remove(?: '[^']+')+)", sim.morning_report())
    with pytest.raises(NotFound):
        said(f"{command} unknown")
    assert len(sim.suspects()) == 3
    assert "still held" not in said(command)
    sim.guests["shop"].broken_by.clear()
    sim.order("shop")
    assert sim.pending() == {"shop": ["libms"]}


def test_the_button_releases_the_whole_source_and_can_be_undone(
    sim: PackagedFleet, fleet: TestClient, console: TestClient
) -> None:
    action = f"/console/holds/{sim.suspects()['libweb'].id}/remove"
    assert "with libweb-common" in click(console, "/console/holds", action).text
    assert "is released, with libweb-common" in submit(console, "/console/holds", action).text
    assert list(sim.suspects()) == ["cart"]
    (copy,) = fleet.get("/api/saved-copies").json()["items"]
    fleet.post(f"/api/saved-copies/{copy['id']}/restore").raise_for_status()
    assert len(sim.suspects()) == 3


@pytest.mark.parametrize("target", ["shop", "--all"])
def test_a_dry_run_marks_the_held_updates_and_they_stay_not_installed(target: str) -> None:
    text = said(f"patch {target} --dry-run --include-held cart,libms")
    assert "3 updates pending, including 2 security updates; 2 held Pending: libms" in text
    assert "libweb 1 2 yes yes" in text
    assert "cart 1 2 no no" in text
    assert re.findall(r"no effect on (\w+)", text) == ["libms"]
    assert "libms (pinned in the package manager), libweb (was on hold at the last update check: 2 " in said("updates")


def test_a_pin_is_not_called_a_hold_or_a_choice(sim: PackagedFleet) -> None:
    assert "Pinned or held in the package manager: libms (1 security update)" in sim.morning_report()
    assert "Held by an admin" not in sim.morning_report()
    assert "libweb-common 2 (shop) pinned libms (shop)" in said("status")
    with pytest.raises(NotFound, match="package manager of shop"):
        said("hold remove libms")


def test_the_end_of_a_watched_run_names_the_downgrade(sim: PackagedFleet) -> None:
    text = said(f"rollout show {sim.runs()[-1].rollout_id} --watch")
    assert re.search(r"shop.* repaired by a downgrade of .*nanny-ops report", text)


def test_a_patch_shows_no_guess_beside_a_proof_and_codes_only_in_a_pipe(
    sim: PackagedFleet, fleet: TestClient, monkeypatch: pytest.MonkeyPatch
) -> None:
    first = sim.targets(sim.runs()[-1].rollout_id)["shop"].orders["patch"]
    assert "(possible" not in said(f"patch show {first}")
    sim.order("shop")
    last = sim.jobs[-1].order.id
    assert fleet.get(f"/api/patches/{last}").json()["outcome"] == "nothing_to_do"
    assert " exception " in said(f"patch show {last}")
    monkeypatch.setattr(patch_view, "is_window", lambda: True)
    assert " exception " not in said(f"patch show {last}")


def test_the_page_of_the_guest_says_what_was_repaired_and_held(fleet: TestClient, console: TestClient) -> None:
    guest_id = fleet.get("/api/proxmox/guests?name=shop").json()["items"][0]["id"]
    page = console.get(f"/console/guests/{guest_id}").text
    assert "Repaired by a downgrade of cart and libweb" in page
    assert "libweb" in page


def test_with_an_older_agent_a_released_version_is_named_as_pinned_until_the_advised_patch(sim: PackagedFleet) -> None:
    sim.use_outdated_agents()
    views = ("hold list", "status", "updates")
    assert "stays until the rest of its source package is released" in said("hold remove libweb")
    assert not any("Still pinned" in said(view) for view in views), "the rest of its source is held"
    assert "stay on shop for now. The agent on pve1 is outdated" in said("hold remove libweb-common")
    for view in views:
        assert re.search(r"Still pinned on shop .*: libweb, libweb-common\. To remove", said(view))
    assert "pinned libms (shop) leftover pins Still pinned on shop by nanny-ops" in said("status")
    assert "Held: cart 2 by nanny-ops." in said("updates")
    sim.guests["shop"].broken_by.clear()
    (command,) = re.findall("from shop, run 'nanny-ops (.*?)'", said("hold list"))
    sim.database.write_now(lambda tx: agent_store.change(tx, "pve1", version=__version__))
    said(f"{command} --yes")
    sim.run(3600)
    assert not any("Still pinned" in said(view) for view in views)


def test_a_later_run_knows_that_it_holds_a_security_update(sim: PackagedFleet) -> None:
    sim.run(7 * 24 * 3600)
    assert len(sim.runs()) == 2
    assert sim.last_report().holds_security_updates
    said("hold add libweb* --reason frozen")
    assert not sim.last_report().holds_security_updates


@pytest.mark.parametrize("is_rolled_back", [False, True])
def test_the_pages_of_a_held_update_have_buttons(sim: PackagedFleet, console: TestClient, is_rolled_back: bool) -> None:
    if is_rolled_back:
        sim.roll_back("shop")
    found = pages(console)
    found |= {f"{path}?full": console.get(f"{path}?full=1").text for path in found if "/reports/" in path}
    assert any(path.endswith("/downgrade") for path in found)
    assert {path: commands for path, page in found.items() if (commands := needless_commands(page))} == {}
    assert [path for path, page in found.items() if re.search(r'\b[Rr]un:? <a class="button', page)] == []
