"""What all pages share."""

from fastapi.testclient import TestClient

from tests.support.operator_client import sign_in_as, submit


def test_pages_have_a_strict_policy_and_are_not_stored(console: TestClient) -> None:
    for path, status in (("/console/", 200), ("/console/nothing", 404)):
        page = console.get(path)
        assert (page.status_code, page.headers["cache-control"]) == (status, "no-store")
        assert page.headers["content-security-policy"].startswith(
            "default-src 'none'; script-src 'self'; style-src 'self';"
        )


def test_a_request_from_another_site_is_not_compressed(console: TestClient) -> None:
    assert console.get("/console").headers["content-encoding"] == "gzip"
    assert "content-encoding" not in console.get("/console", headers={"Sec-Fetch-Site": "cross-site"}).headers


def test_a_forged_form_does_not_come_back_filled_in(console: TestClient) -> None:
    page = submit(console, "/console/guests/guest-100", "/console/holds", csrf="wrong", package="planted")
    assert page.status_code == 403
    assert "planted" not in page.text


def test_a_form_cannot_lead_to_another_site(console: TestClient) -> None:
    assert (
        submit(console, "/device", "/console/theme", theme="dark", _page="//example.com/").url
        == "http://testserver/console"
    )


def test_a_form_of_an_earlier_session_links_to_its_page(console: TestClient) -> None:
    page = submit(console, "/console/tokens", "/console/theme", csrf="old", theme="dark")
    assert '<a href="/console/tokens">Reload the page</a>' in page.text


def test_a_page_that_the_chosen_team_hides_says_so(fleet: TestClient) -> None:
    admin = sign_in_as(fleet, "admin", "lab")
    assert "You see only" not in admin.get("/console/guests/none").text
    submit(admin, "/device", "/console/scope", scope="lab")
    assert "You see only the team <bdi>lab</bdi>" in admin.get("/console/guests/guest-100").text
