"""A description reads a request as its route does."""

from typing import Any

from tests.unit.control.losses.site import Site


def described(site: Site, **body: Any) -> dict[str, Any]:
    return site.api.post("/api/losses", json={"method": "POST", "path": "/api/rollouts", "body": body}).json()


def test_a_description_has_the_defaults_and_checks_of_the_route(site: Site) -> None:
    safe = described(site, careful=True, all=True)
    assert not safe["losses"]
    assert not safe["refusal"]
    assert described(site, careful=True, all=True, policy={"protect": "none"})["losses"][0]["code"] == "way_back"
    assert "exlude" in described(site, all=True, policy={"mode": "apply"}, exlude={})["refusal"]


def test_a_careful_patch_names_its_snapshot_and_loses_nothing(site: Site) -> None:
    done = site.must("patch web1 --careful --recheck 0 --yes --no-wait")
    assert site.named == []
    assert "The snapshot of a successful patch stays" in done.stderr
    assert site.api.get(f"/api/rollouts/{done.stdout.strip()}").json()["request"]["recheck_minutes"] == 0


def test_a_rollout_without_a_policy_is_told_of_careful_and_of_its_typo(site: Site) -> None:
    assert "true to install with a snapshot" in site.api.post("/api/rollouts", json={"all": True}).text
    assert "carefull is unknown" in site.api.post("/api/rollouts", json={"all": True, "carefull": True}).text
