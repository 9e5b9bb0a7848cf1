"""The second factor as people meet it: in Chromium, and at the command line."""

import json
import re
import secrets
import sys
from pathlib import Path
from typing import Any

import pexpect
import pytest
from playwright.sync_api import Page, expect
from typer.testing import CliRunner

from nanny_ops.cli.operator.main import app
from nanny_ops.control.accounts import users
from nanny_ops.errors import CodeRefused, SecondFactorMissing, SettingsError, Unauthorized
from nanny_ops.protocol.text.clock import now
from tests.support.authenticator import code_of, wrong_code
from tests.support.console import OpenConsole, check_page, confirm, sign_in
from tests.support.operator_client import PASSWORD
from tests.support.served_app import PATIENCE, ServedApp

RECOVERY_CODE = re.compile(r"(?:\w{4}-){3}\w{4}")


@pytest.fixture
def email(plane: ServedApp) -> str:
    address, hashed = f"{secrets.token_hex(4)}@example.com", users.hash_password(PASSWORD)
    plane.control.database.write_now(lambda tx: users.add(tx, address, "operator", hashed, now()))
    return address


def send(page: Page, code: str, button: str) -> None:
    form = page.locator("form", has=page.get_by_role("button", name=button))
    form.get_by_label("Code").fill(code)
    with page.expect_navigation():
        form.get_by_role("button", name=button).click()


def test_set_up_sign_in_recover_and_remove_in_chromium(plane: ServedApp, email: str, open_console: OpenConsole) -> None:
    page = open_console(plane.url, email, PASSWORD)
    page.goto("/console/account")
    for password in ("a wrong password", PASSWORD):
        page.get_by_label("Your password").fill(password)
        with page.expect_navigation():
            page.get_by_role("button", name="Set up").click()
    key = page.locator("#key").inner_text()
    send(page, wrong_code(key, now()), "Turn on")
    expect(page.get_by_role("alert")).to_contain_text("The code is wrong")
    expect(page.locator("#key")).to_have_text(key)
    check_page(page, "second-factor-setup")
    send(page, code_of(key, now()), "Turn on")
    codes = page.locator("#recovery-codes").inner_text().split()
    check_page(page, "second-factor-recovery-codes")
    page.get_by_role("link", name="I have saved them").click()
    expect(page.locator("#second-factor")).to_contain_text("10 recovery codes left")

    for code, target in ((code_of(key, now(), 1), "/console/nodes"), (codes[0], "/console")):
        page = open_console(plane.url, "")
        page.goto(target)
        sign_in(page, email, PASSWORD)
        if code in codes:
            check_page(page, "second-factor-code")
        send(page, code, "Sign in")
        assert page.url == plane.url + ("/console/account" if code in codes else target)
    expect(page.locator("#second-factor")).to_contain_text("9 recovery codes left")
    check_page(page, "second-factor-account")
    send(page, codes[0], "Remove second factor")
    confirm(page)
    expect(page.get_by_role("alert")).to_contain_text("used already")
    send(page, codes[1], "Create new recovery codes")
    confirm(page)
    fresh = page.locator("#recovery-codes").inner_text().split()
    page.get_by_role("link", name="I have saved them").click()
    send(page, fresh[0], "Remove second factor")
    confirm(page)
    expect(page.locator("#notice")).to_have_text("The second factor is removed.")


def test_a_required_factor_at_the_command_line(plane: ServedApp, email: str, tmp_path: Path) -> None:
    env = {"XDG_CONFIG_HOME": str(tmp_path), "NANNY_URL": "", "NANNY_TOKEN": ""}
    login = ["login", "--url", plane.url, "--email", email]

    def run(*words: str, typed: str = "", **more: str) -> Any:
        return CliRunner().invoke(app, words, input=typed, env=env | more)

    plane.configure(second_factor="required")
    assert isinstance(run(*login, "--password-stdin", typed=PASSWORD).exception, SecondFactorMissing)
    program = str(Path(sys.executable).with_name("nanny-ops"))
    terminal_env = {"XDG_CONFIG_HOME": str(tmp_path), "LANG": "C.UTF-8"}
    with pexpect.spawn(program, login, env=terminal_env, encoding="utf-8", timeout=PATIENCE) as terminal:
        terminal.expect("Password: ")
        terminal.sendline(PASSWORD)
        terminal.expect(r"▀.*Key: ([A-Z2-7 ]{39}).*Code of the app: ")
        key = terminal.match[1]
        terminal.sendline(wrong_code(key, now()))
        terminal.expect("The code is wrong.*Code of the app: ")
        terminal.sendline(code_of(key, now()))
        terminal.expect("Signed in")
        codes = RECOVERY_CODE.findall(terminal.before)
    assert "on, 10 recovery codes left" in run("whoami").output

    assert "next line" in str(run(*login, "--password-stdin", typed=PASSWORD).exception)
    typed = f"{PASSWORD}\r\n{code_of(key, now(), 1)}\r\n"
    assert run(*login, "--password-stdin", typed=typed).exit_code == 0
    assert isinstance(run(*login, "--password-stdin", typed=typed).exception, CodeRefused)
    assert len(run("user", "second-factor", "recovery-codes", typed=codes[0]).stdout.split()) == 10

    reset = ["user", "second-factor", "reset", "--email", email]
    assert isinstance(run(*reset).exception, SettingsError), "not through the API"
    home = {"NANNY_DATA_DIR": str(plane.control.settings.data_dir)}
    assert json.loads(run("user", "show", "--email", email, "--local", "--json", **home).stdout)["second_factor"]
    assert "the sessions have ended" in run(*reset, "--local", **home).output
    assert "has no second factor" in run(*reset, "--local", **home).output
    plane.configure(second_factor="optional")
    plane.advance(10)  # the control plane looks for changes by other processes every five seconds
    assert isinstance(run("whoami").exception, Unauthorized)
    assert run(*login, "--password-stdin", typed=PASSWORD).exit_code == 0


def test_add_and_remove_at_the_command_line(
    plane: ServedApp, email: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    key = "A" * 32
    monkeypatch.setattr("nanny_ops.control.accounts.second_factor.new_key", lambda: key)

    def run(*words: str, typed: str = "") -> str:
        env = {"XDG_CONFIG_HOME": str(tmp_path), "NANNY_URL": "", "NANNY_TOKEN": ""}
        result = CliRunner().invoke(app, words, input=typed, env=env)
        assert result.exit_code == 0, (result.output, result.exception)
        return result.stdout

    run("login", "--url", plane.url, "--email", email, "--password-stdin", typed=PASSWORD)
    codes = RECOVERY_CODE.findall(run("user", "second-factor", "add", typed=f"{PASSWORD}\n{code_of(key, now())}\n"))
    run("user", "second-factor", "remove", typed=codes[9])
    assert not json.loads(run("whoami", "--json"))["second_factor"]
