"""An admin manages users, tokens, scripts, playbooks and settings in Chromium, and reads the audit log."""

import hashlib
import re
from collections.abc import Iterator
from pathlib import Path

import pytest
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from playwright.sync_api import Page, expect

from nanny_ops.control.services.signing import Signer
from nanny_ops.protocol.signature import script_message
from tests.console import OpenConsole, check_page, chromium, open_console
from tests.integration.control.conftest import PASSWORD, email
from tests.served_app import (
    ServedApp,
    serve_app,
)

__all__ = ["chromium", "open_console"]
MARKUP = "<img src=x onerror=x()>\"'"
NOTE = """
- name: Note
  hosts: localhost
  connection: local
  gather_facts: false
  tasks:
    - name: Write a note
      ansible.builtin.copy: {content: "{{ count }}", dest: "{{ where }}", mode: "0600"}
"""
NOTE_META = "argument_specs: {Note: {options: {count: {type: int}, where: {type: path, required: true}}}}"


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServedApp]:
    own = tmp_path_factory.mktemp("playbooks")
    (own / "note.yml").write_text(NOTE)
    (own / "note.meta.yml").write_text(NOTE_META)
    with serve_app(
        tmp_path_factory.mktemp("site") / "data", NANNY_PLAYBOOK_DIR=str(own), NANNY_SURVEY_HOURS="0"
    ) as served:
        yield served


@pytest.fixture
def page(site: ServedApp, open_console: OpenConsole) -> Page:
    return open_console(site.url)


def submit(page: Page, button: str, fields: dict[str, str] | None = None) -> None:
    for label, value in (fields or {}).items():
        page.get_by_label(label, exact=True).fill(value)
    if page.get_by_role("option", name="Choose…").count():
        for team in page.get_by_label("Team", exact=True).all():
            team.select_option(label="default")
    with page.expect_navigation():
        page.get_by_role("button", name=button, exact=True).click()


def test_users_and_the_audit_log(site: ServedApp, page: Page, open_console: OpenConsole) -> None:
    page.goto("/console/users")
    submit(page, "Add user", {"E-mail": email("viewer"), "Name": MARKUP, "Password": PASSWORD})
    expect(page.get_by_role("alert")).to_contain_text("already")
    submit(page, "Add user", {"E-mail": "new@example.com", "Password": PASSWORD})
    expect(page.get_by_role("row", name="new@example.com")).to_contain_text(MARKUP)
    check_page(page, "users")
    page.get_by_role("link", name="new@example.com").click()
    page.get_by_label("Role", exact=True).select_option("operator")
    submit(page, "Set role")
    check_page(page, "user")

    theirs = open_console(site.url, "new@example.com")
    theirs.goto("/console/account")
    submit(
        theirs,
        "Change password",
        {"Current password": PASSWORD, "New password": "another phrase", "Repeat it": "another phrase"},
    )
    expect(theirs.get_by_role("main")).to_contain_text(re.compile("Password changed.*operator in default", re.DOTALL))
    submit(page, "Disable")
    assert theirs.request.get("/api/auth/me").status == 403
    submit(page, "Delete")

    page.goto("/console/audit")
    check_page(page, "audit")
    submit(page, "Filter", {"Actor": email("admin"), "Action": "user.remove"})
    expect(page.locator("#entries tbody tr")).to_have_text([re.compile("new@example")])


def test_tokens(site: ServedApp, page: Page) -> None:
    page.goto("/console/tokens")
    submit(page, "Create token", {"Name": MARKUP})
    secret = page.get_by_label("Secret").input_value()
    assert site.http.get("/api/auth/me", headers={"Authorization": f"Bearer {secret}"}).status_code == 200
    with page.expect_navigation():
        page.get_by_role("link", name="Done").click()
    assert secret not in page.content()
    check_page(page, "tokens")
    submit(page, "Revoke")
    assert site.http.get("/api/auth/me", headers={"Authorization": f"Bearer {secret}"}).status_code == 401


def test_scripts_and_signatures(page: Page) -> None:
    key, content = Signer(Ed25519PrivateKey.generate()), f"#!/bin/sh\n# {MARKUP}\n"
    page.goto("/console/scripts")
    submit(page, "Add key", {"Key name": "safe", "Public key": f"{key.key_id} {key.public_key}"})
    check_page(page, "scripts")
    submit(page, "Add script", {"Script name": "mine", "Or its content": content})
    expect(page.get_by_label("Content of the script")).to_have_text(content)
    submit(page, "Add for safe", {"Or paste a signature": key.sign(b"something else")})
    expect(page.get_by_role("alert")).to_be_visible()
    check_page(page, "script")
    message = script_message(
        page.locator("#version code").first.inner_text(), hashlib.sha256(content.encode()).hexdigest()
    )
    submit(page, "Add for safe", {"Or paste a signature": key.sign(message)})
    expect(page.locator("#version")).to_contain_text("safe")
    page.goto("/console/scripts")
    submit(page, "Retire")
    expect(page.get_by_role("row", name="mine")).not_to_contain_text("safe")


def test_a_playbook_is_checked_and_then_run(page: Page, tmp_path: Path) -> None:
    page.goto("/console/playbooks")
    check_page(page, "playbooks")
    page.get_by_role("link", name="note", exact=True).click()
    submit(page, "Check", {"count": "many", "where": str(tmp_path / "note")})
    expect(page.get_by_role("alert")).to_contain_text("whole number")
    check_page(page, "playbook")
    submit(page, "Check", {"count": "3"})
    expect(page.get_by_role("button", name="Run as checked")).to_be_visible()
    assert not (tmp_path / "note").exists()
    submit(page, "Run as checked")
    expect(page.locator("#summary .badge")).to_have_text("ok")
    expect(page.get_by_role("row", name="Write a note")).to_contain_text("changed")
    assert (tmp_path / "note").read_text() == "3"
    check_page(page, "playbook-run")


def test_a_colleague_sees_a_changed_setting(site: ServedApp, page: Page, open_console: OpenConsole) -> None:
    colleague = open_console(site.url)
    colleague.goto("/console/settings")
    page.goto("/console/settings")
    expect(page.get_by_label("survey_hours")).to_be_disabled()
    submit(page, "Save patching", {"patch_node_limit": "0"})
    expect(page.get_by_label("patch_node_limit")).to_have_attribute("aria-invalid", "true")
    submit(page, "Save patching", {"patch_node_limit": "2"})
    assert site.control.settings.patch_node_limit == 2
    expect(colleague.get_by_label("patch_node_limit")).to_have_value("2")
    submit(page, "Switch off")
    assert page.request.get("/api/llm-cache/stats").json()["cache_enabled"] is False
    check_page(page, "settings")
