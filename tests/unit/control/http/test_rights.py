"""Every route that changes data, against every role of the team, and the scopes that allow some changes.

``tests/integration/control/test_rights_api.py`` adds the GET routes, the tools and the principals outside the team.
"""

import re
from collections.abc import Iterator

import pytest

from tests.support.rights.site import TEAM, Site, serve_site
from tests.support.rights.table import CHANGES, OWN_SESSION, PUBLIC, ROLES, ROUTES
from tests.support.rights.walk import send, wrong_answers

pytestmark = pytest.mark.safeguard

#: The principals of the team, with the lowest rights first.
LADDER = ("viewer", "token:enrol", "token:patch", "operator", "colleague", "admin", "root", "agent")


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    with serve_site(tmp_path_factory.mktemp("rights")) as served:
        yield served


def test_every_route_that_changes_data_is_listed_once_with_its_lowest_role() -> None:
    listed = sorted((method, path) for method, path, _ in CHANGES)
    assert listed == [route for route in ROUTES if route[0] not in {"GET", "HEAD"}], "tests/support/rights/changes.toml"
    exempt = {"public": PUBLIC, "own-session": OWN_SESSION}
    assert [path for _, path, role in CHANGES if role not in ROLES and not re.search(exempt[role], path)] == []


@pytest.mark.parametrize(("method", "path", "role"), [change for change in CHANGES if change[2] in ROLES])
def test_a_change_needs_its_lowest_role_and_no_higher_one(site: Site, method: str, path: str, role: str) -> None:
    allowed = ROLES[role]
    lowest = next(who for who in LADDER if who in allowed)
    assert wrong_answers(site, method, path, allowed, [who for who in LADDER if who not in allowed] + [lowest]) == {}


def status_of(site: Site, who: str, method: str, path: str, **body: object) -> int:
    return send(site, who, method, f"/api/{path}", {"json": body or None})[0]


def test_only_an_admin_reads_and_restores_the_copy_of_what_only_an_admin_may_delete(site: Site) -> None:
    made = site.post("notifications", site.body("notifications"), "admin")
    path = f"notifications/{made['id']}"
    site.post("losses", {"method": "DELETE", "path": f"/api/{path}", "keep": True}, "admin")
    site.call("DELETE", path, "admin")
    (key,) = [one["id"] for one in site.call("GET", "saved-copies", "admin")["items"] if one["name"] == made["name"]]
    assert key not in [one["id"] for one in site.call("GET", "saved-copies")["items"]]
    callers = ("operator", "token:patch", "admin")
    assert [status_of(site, who, "POST", f"saved-copies/{key}/restore") for who in callers] == [403, 403, 200]


def test_only_an_admin_of_the_installation_makes_another_one(site: Site) -> None:
    path, new = f"users/{site.user()}", {"email": "new@example.com", "password": "a long pass phrase", "role": "admin"}
    assert status_of(site, "admin", "POST", "users", **new) == 403
    assert status_of(site, "admin", "PATCH", path, role="admin") == 403
    assert status_of(site, "admin", "PATCH", path, role="admin", team_id=TEAM) == 200
    assert status_of(site, "root", "PATCH", path, role="admin") == 200
    assert status_of(site, "admin", "PATCH", path, role="viewer") == 404


def test_an_agent_moves_only_for_an_admin_of_both_teams(site: Site) -> None:
    agent, other = site.enrol()[0], site.post("teams", {"name": site.name()}, "root")["id"]
    for here, there, status in (("operator", "admin", 403), ("admin", "operator", 403), ("admin", "admin", 200)):
        site.call("PUT", f"teams/{other}/members/{(user := site.user(here))}", "root", json={"role": there})
        site.tokens["mover"] = site.session(user)
        assert status_of(site, "mover", "PUT", f"agents/{agent}/team", team_id=other) == status


@pytest.mark.parametrize(("kind", "role"), [("agent", "viewer"), ("operator", "token:admin")])
def test_a_token_is_not_created_with_the_next_lower_rights(site: Site, kind: str, role: str) -> None:
    fields = {"agent": {"agent_id": site.agent}, "operator": {"scopes": ["read"]}}[kind]
    statuses = [
        status_of(site, who, "POST", "tokens", name=site.name(), kind=kind, **fields) for who in (role, "operator")
    ]
    assert statuses == [403, 201]


def test_a_token_has_no_more_rights_than_its_owner(site: Site) -> None:
    assert status_of(site, "viewer's token", "POST", "patches", **site.body("patches")) == 403


@pytest.mark.parametrize("route", ["patches", "reboots", "downgrades"])
def test_a_reason_for_an_emergency_gives_no_further_rights(site: Site, route: str) -> None:
    body = site.body(route) | {"emergency": "ticket 7"}
    assert [status_of(site, who, "POST", route, **body) for who in ("viewer", "token:enrol")] == [403, 403]
    site.post(route, body)
