"""The second factor, on every way in which a password gives a session."""

import re
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest
from fastapi.testclient import TestClient

from nanny_ops.control.accounts import second_factor, users
from nanny_ops.control.accounts.second_factor import Pending
from nanny_ops.control.accounts.store import second_factor_store, user_store
from nanny_ops.control.admin import account
from nanny_ops.control.app import create_app
from nanny_ops.control.db.database import Database
from nanny_ops.control.db.tables.account import second_factors
from nanny_ops.control.support.limit import Limits
from nanny_ops.errors import CodeRefused
from tests.support import routers
from tests.support.authenticator import code_of, wrong_code
from tests.support.operator_client import EMAIL, PASSWORD, sign_in_as, submit
from tests.support.tree import PACKAGE

pytestmark = pytest.mark.usefixtures("plain_log")
PATH, SIGN_IN, CODE_PAGE = "/api/auth/second-factor", "/console/sign-in", "/console/sign-in/code"
CREDENTIALS = {"email": EMAIL, "password": PASSWORD}


@dataclass
class Owner:
    """The operator with an authenticator app, and the clock of the control plane."""

    http: TestClient
    now: datetime
    key: str = ""
    recovery_codes: list[str] = field(default_factory=list)

    @property
    def control(self) -> Any:
        return self.http.app.state.control

    def wait(self, seconds: float = 30) -> None:
        self.now += timedelta(seconds=seconds)

    def set_up(self) -> None:
        self.wait(1)
        made = self.stranger().post(f"{PATH}/key", json=CREDENTIALS).json()
        self.key = made["key"]
        added = self.stranger().post(PATH, json={"setup_token": made["setup_token"], "code": self.code()}).json()
        self.http.headers["Authorization"] = f"Bearer {added['access_token']}"
        self.recovery_codes = added["recovery_codes"]
        self.wait()

    def code(self, steps: int = 0) -> str:
        return code_of(self.key, self.now, steps)

    def stranger(self) -> TestClient:
        return TestClient(self.http.app)

    def login(self, code: str = "", password: str = PASSWORD) -> str:
        """Return ``ok``, or the code of the error."""
        answer = self.stranger().post("/api/auth/login", json={"email": EMAIL, "password": password, "code": code})
        return "ok" if answer.is_success else answer.json()["error"]["code"]

    def guess(self, times: int) -> list[str]:
        return [self.login(wrong_code(self.key, self.now)) for _ in range(times)]


@pytest.fixture
def newcomer(fleet: TestClient, now: datetime) -> Owner:
    owner = Owner(fleet, now)
    owner.control.clock, owner.control.limits = lambda: owner.now, Limits(enabled=False)
    return owner


@pytest.fixture
def owner(newcomer: Owner) -> Owner:
    newcomer.set_up()
    return newcomer


def by_json(owner: Owner, code: str) -> bool:
    return owner.login(code) == "ok"


def by_form(owner: Owner, code: str) -> bool:
    form = {"username": EMAIL, "password": PASSWORD, "code": code}
    return "access_token" in owner.stranger().post("/api/auth/token", data=form).json()


def by_console(owner: Owner, code: str) -> bool:
    browser = owner.stranger()
    submit(browser, SIGN_IN, SIGN_IN, **CREDENTIALS)
    submit(browser, CODE_PAGE, CODE_PAGE, code=code)
    return browser.get("/api/auth/me").is_success


def test_the_app_of_the_tests_agrees_with_the_rfc() -> None:
    assert code_of("GEZDGNBVGY3TQOJQGEZDGNBVGY3TQOJQ", datetime.fromtimestamp(1111111109, UTC)) == "081804"


@pytest.mark.parametrize("way", [by_json, by_form, by_console])
def test_every_login_method_needs_a_code_and_accepts_it_once(owner: Owner, way: Callable[[Owner, str], bool]) -> None:
    typed = ["", wrong_code(owner.key, owner.now), owner.code(), owner.code(), *[owner.recovery_codes[3]] * 2]
    assert [way(owner, code) for code in typed] == [False, False, True, False, True, False]


def test_no_other_way_checks_a_password_or_begins_a_session() -> None:
    """A new one must go through ``check_code``, and then be added here and to the test above."""

    def files(pattern: str) -> set[str]:
        sources = (PACKAGE / "control").rglob("*.py")
        return {"/".join(path.parts[-2:]) for path in sources if re.search(pattern, path.read_text())}

    assert files(r"users\.authenticate\(") == {"api/user.py"}
    beginners = {"api/user.py", "api/sign_in.py", "api/second_factor.py", "pages/session.py", "pages/second_factor.py"}
    assert files(r"sessions\.begin\(|set_session_cookie\(") == {*beginners, "pages/account.py"}
    assert [route.path for route in routers.ROUTES if "reset" in route.path and "factor" in route.path] == []


def test_wrong_password_reveals_no_second_factor_and_uses_no_code(owner: Owner) -> None:
    assert [owner.login(code, "a wrong password") for code in ("", owner.code())] == ["AUTH_FAILED"] * 2
    assert [owner.login(), owner.login(owner.code())] == ["AUTH_CODE_REQUIRED", "ok"]


def test_clocks_may_differ_by_one_step_and_no_older_code_follows(owner: Owner) -> None:
    owner.wait(300)
    results = [owner.login(owner.code(steps)) for steps in (-2, 2, -1, 1, 0)]
    assert [result == "ok" for result in results] == [False, False, True, True, False]


def test_codes_are_read_as_they_are_copied(owner: Owner) -> None:
    code, first, second = owner.code(), *owner.recovery_codes[:2]
    typed = [f"\ufeff{code[:3]}\u00a0{code[3:]}\r\n", f" {first.upper()} ", second.replace("-", "").replace("0", "O")]
    assert [owner.login(one) for one in typed] == ["ok"] * 3
    assert {owner.login(one) for one in ("12345", "äöü", "٣" * 6, "x" * 64)} == {"AUTH_CODE_REFUSED"}


def test_guesses_lock_for_longer_and_longer_but_never_the_recovery_codes(owner: Owner) -> None:
    assert owner.guess(6) == ["AUTH_CODE_REFUSED"] * 5 + ["RATE_LIMIT_EXCEEDED"]
    assert owner.login(owner.code()) == "RATE_LIMIT_EXCEEDED"
    waits = []
    for _ in range(13):
        refusal = owner.stranger().post("/api/auth/login", json=CREDENTIALS | {"code": "000000"})
        waits.append(int(refusal.headers["retry-after"]) // 60)
        owner.wait(waits[-1] * 60)
        assert owner.guess(1) == ["AUTH_CODE_REFUSED"]
    assert waits == [2**power for power in range(11)] + [1440] * 2
    assert [owner.login(owner.recovery_codes[0]), owner.login(owner.code())] == ["ok", "ok"]


def test_a_new_password_keeps_the_factor_and_ends_the_lock(owner: Owner) -> None:
    owner.guess(5)
    me = owner.http.get("/api/auth/me").json()
    owner.http.put(f"/api/users/{me['id']}/password", json={"current": PASSWORD, "password": "another long one"})
    assert [owner.login(code, "another long one") for code in ("", owner.code())] == ["AUTH_CODE_REQUIRED", "ok"]


def test_used_codes_and_failed_attempts_are_shared_between_control_planes(owner: Owner) -> None:
    other = Owner(TestClient(create_app(owner.control.settings)), owner.now, owner.key)
    other.control.phase, other.control.clock, other.control.limits = "ready", owner.control.clock, owner.control.limits
    other.control.database.start()
    try:
        for code in (owner.code(), owner.recovery_codes[0]):
            assert [owner.login(code), other.login(code)] == ["ok", "AUTH_CODE_REFUSED"]
        owner.guess(3)
        assert other.guess(3) == ["AUTH_CODE_REFUSED"] * 2 + ["RATE_LIMIT_EXCEEDED"]
    finally:
        other.control.database.close()


def test_of_requests_at_the_same_time_one_gets_the_code(database: Database, now: datetime) -> None:
    user = database.write_now(lambda tx: users.add(tx, EMAIL, "operator", "a hash", now))
    pending, later = Pending(user.id, EMAIL, "op", now, second_factor.new_key()), now + timedelta(seconds=30)
    codes = database.write_now(lambda tx: second_factor.add(tx, pending, code_of(pending.key, now), now))

    def sign_in(code: str) -> object:
        return database.write_now(lambda tx: second_factor.sign_in(tx, pending, code, later, required=False))

    for code in (code_of(pending.key, later), codes[0]):
        with ThreadPoolExecutor(4) as pool:
            results = list(pool.map(sign_in, [code] * 4))
        assert sum(isinstance(result, CodeRefused) for result in results) == 3
    database.write_now(lambda tx: users.add(tx, "admin@example.com", "admin", "a hash", now))
    database.write_now(lambda tx: account.remove(tx, account.local(tx), user.id, now))
    assert database.read_now(lambda tx: second_factor_store.get(tx, user.id)) is None


def test_the_store_and_the_audit_log_hold_neither_key_nor_codes(owner: Owner) -> None:
    owner.guess(1)
    owner.login(owner.recovery_codes[0])
    stored = repr(owner.control.database.read_now(lambda tx: tx.connection.execute(second_factors.select()).all()))
    entries = sign_in_as(owner.http, "admin").get("/api/audit").json()["items"]
    for secret in (owner.key, *owner.recovery_codes, *(code.replace("-", "") for code in owner.recovery_codes)):
        assert secret not in stored + str(entries)
    mine = [entry for entry in entries[::-1] if entry["detail"].get("email") == EMAIL][-4:]
    assert [(one["action"], one["detail"].get("second_factor") or one["detail"].get("reason")) for one in mine] == [
        ("login", "code"),
        ("user.second_factor_add", None),
        ("login_failed", "wrong_code"),
        ("login", "recovery_code"),
    ]


def test_after_a_change_of_the_secret_only_recovery_codes_work(owner: Owner) -> None:
    owner.control.database.seal = b"another secret"
    refusal = owner.stranger().post("/api/auth/login", json=CREDENTIALS | {"code": owner.code()})
    assert "secret_key" in refusal.json()["error"]["message"]
    assert owner.login(owner.recovery_codes[0]) == "ok"


def test_setting_up_ends_sessions_and_keeps_tokens(newcomer: Owner) -> None:
    token = newcomer.http.post("/api/tokens", json={"name": "ci", "scopes": ["admin"]}).json()["token"]
    session, by_token = newcomer.http.headers["Authorization"], {"Authorization": f"Bearer {token}"}
    newcomer.set_up()
    assert newcomer.http.get("/api/auth/me", headers={"Authorization": session}).status_code == 401
    assert newcomer.http.get("/api/auth/me", headers=by_token).json()["recovery_codes_left"] == 10
    for verb in ("remove", "recovery-codes"):
        assert newcomer.http.post(f"{PATH}/{verb}", json={"code": newcomer.code()}, headers=by_token).status_code == 403


def test_a_key_counts_only_with_its_code_and_replaces_no_other(newcomer: Owner) -> None:
    http = newcomer.stranger()
    assert http.post(f"{PATH}/key", json=CREDENTIALS | {"password": "a wrong password"}).status_code == 401
    made = http.post(f"{PATH}/key", json=CREDENTIALS).json()
    assert made["uri"] == f"otpauth://totp/nanny-ops:op%40example.com?secret={made['key']}&issuer=nanny-ops"

    def send(code: Callable[[str, datetime], str], token: str = made["setup_token"]) -> int:
        return http.post(PATH, json={"setup_token": token, "code": code(made["key"], newcomer.now)}).status_code

    assert (send(wrong_code), send(code_of, "forged"), newcomer.login()) == (422, 401, "ok")
    newcomer.set_up()
    assert (send(code_of), http.post(f"{PATH}/key", json=CREDENTIALS).status_code) == (401, 409)


def test_changing_the_second_factor_requires_a_valid_code(owner: Owner) -> None:
    for verb in ("remove", "recovery-codes"):
        assert owner.http.post(f"{PATH}/{verb}", json={"code": wrong_code(owner.key, owner.now)}).status_code == 403
    fresh = owner.http.post(f"{PATH}/recovery-codes", json={"code": owner.code()}).json()["recovery_codes"]
    assert owner.login(owner.recovery_codes[0]) == "AUTH_CODE_REFUSED"
    assert owner.http.post(f"{PATH}/remove", json={"code": fresh[0]}).is_success
    assert owner.login() == "ok"
    assert owner.http.post(f"{PATH}/remove", json={"code": fresh[1]}).status_code == 409


def test_once_it_is_required_a_password_alone_leads_to_the_setup(newcomer: Owner) -> None:
    token = newcomer.http.post("/api/tokens", json={"name": "ci", "scopes": ["read"]}).json()["token"]
    browser = newcomer.stranger()
    submit(browser, SIGN_IN, SIGN_IN, **CREDENTIALS)
    vars(newcomer.control.settings).update(second_factor="required")
    assert "sign in again to set one up" in newcomer.http.get("/api/agents").json()["error"]["message"]
    assert newcomer.http.get("/api/agents", headers={"Authorization": f"Bearer {token}"}).is_success
    assert (newcomer.login(), by_form(newcomer, "")) == ("AUTH_SECOND_FACTOR_MISSING", False)
    assert browser.get("/console/guests").url.path == SIGN_IN
    page = submit(browser, SIGN_IN, SIGN_IN, **CREDENTIALS, next="/console/guests")
    assert browser.get("/api/auth/me").status_code == 401
    newcomer.key = re.search(r'id="key">([A-Z2-7 ]+)<', page.text)[1]
    page = submit(browser, CODE_PAGE, CODE_PAGE, code=newcomer.code(), next="/console/guests")
    assert len(re.findall(r"(?:\w{4}-){3}\w{4}", page.text)) == 10
    assert browser.get("/console/guests").url.path == "/console/guests"


def test_requiring_a_second_factor_needs_the_admin_to_have_one(newcomer: Owner) -> None:
    user_id = newcomer.http.get("/api/auth/me").json()["id"]
    newcomer.control.database.write_now(lambda tx: user_store.change(tx, user_id, is_admin=True))
    newcomer.control.sessions.forget_all()
    assert newcomer.http.patch("/api/settings", json={"second_factor": "required"}).status_code == 409
    newcomer.set_up()
    assert newcomer.http.patch("/api/settings", json={"second_factor": "required"}).is_success
    assert newcomer.http.post(f"{PATH}/remove", json={"code": newcomer.code()}).is_success
    assert newcomer.http.get("/api/auth/me").status_code == 401


@pytest.mark.parametrize("change", ["time", "sessions_since", "disabled"])
def test_the_page_of_the_code_expires(owner: Owner, change: str) -> None:
    browser, user_id = owner.stranger(), owner.http.get("/api/auth/me").json()["id"]
    assert submit(browser, SIGN_IN, SIGN_IN, **CREDENTIALS).url.path == CODE_PAGE
    owner.wait(1000 if change == "time" else 1)
    if values := {"sessions_since": {change: owner.now}, "disabled": {change: True}}.get(change):
        owner.control.database.write_now(lambda tx: user_store.change(tx, user_id, **values))
    page = browser.post(CODE_PAGE, data={"code": owner.code()})
    assert page.url.path == SIGN_IN
    assert "Sign in again" in page.text
    assert not browser.get("/api/auth/me").is_success
