"""The device page."""

from fastapi.testclient import TestClient

from tests.support.operator_client import submit


def test_a_denied_machine_gets_no_token(console: TestClient, fleet: TestClient) -> None:
    codes = fleet.post("/api/auth", json={"action": "device-auth-start", "hostname": "<b>pve9"}).json()
    page = f"/device?user_code={codes['user_code']}"
    assert "&lt;b&gt;pve9" in console.get(page).text
    assert "pve9" not in TestClient(fleet.app).get(page).text
    assert "Denied." in submit(console, page, "/device", action="deny", user_code=codes["user_code"]).text
    polled = fleet.post("/api/auth", json={"action": "register", "device_code": codes["device_code"]})
    assert polled.json()["error"] == "access_denied"


def test_a_wrong_code_stays_in_its_field(console: TestClient) -> None:
    page = console.get("/device?user_code=WRONG234").text
    assert 'value="WRONG234"' in page
    assert 'role="alert"' in page
