"""Root on the control plane's machine stays signed in, and nobody else does."""

import json
import os
from collections.abc import Iterator
from dataclasses import replace
from datetime import timedelta

import pytest

from nanny_ops.cli.operator.server.recovery.sign_in import renewed
from nanny_ops.cli.operator.support import credential, session
from nanny_ops.cli.operator.support.session import Credential
from nanny_ops.control.accounts import sessions
from nanny_ops.control.accounts.keyring import Keyring, load_secret
from nanny_ops.control.admin import account
from nanny_ops.protocol.text.clock import now
from tests.e2e.recovery.plane_machine import PlaneMachine

#: They need root.
pytestmark = pytest.mark.lxc


@pytest.fixture
def plane(tmp_path_factory: pytest.TempPathFactory) -> Iterator[PlaneMachine]:
    made = PlaneMachine(tmp_path_factory.mktemp("plane"))
    made.start()
    yield made
    made.server.kill()


def ended(plane: PlaneMachine, role: str) -> Credential:
    """Leave root with a session that began three years ago."""
    plane.sign_in(role).close()
    user_id = session.claims(credential.find(plane.environ).token)["sub"]
    tokens = sessions.begin(Keyring(load_secret(plane.data, "")), user_id, now() - timedelta(days=1100))
    login = {"url": plane.url, "token": tokens["access_token"], "team": "", "refresh_token": tokens["refresh_token"]}
    credential.file(plane.environ).write_text(json.dumps(login))
    return credential.find(plane.environ)


def test_root_outlasts_years_and_a_new_password_but_no_logout(plane: PlaneMachine) -> None:
    user_id = session.claims(ended(plane, "admin").token)["sub"]
    plane.run("whoami", fails=True, NANNY_URL=plane.url, NANNY_TOKEN="wrong")
    assert "admin@example.com" in plane.run("whoami")
    plane.server.stop()
    plane.server.in_store(lambda tx: account.set_password(tx, account.local(tx, ""), user_id, "another", now()))
    plane.start()
    entries = json.loads(plane.run("audit", "list", "--json"))
    by_root = [(row["kind"], row["actor"], row["object"]) for row in entries if row["detail"].get("method") == "root"]
    assert by_root == [("local", "uid-0", user_id)] * 2
    copy = credential.find(plane.environ)
    plane.run("logout")
    plane.run("whoami", fails=True)
    assert renewed(plane.server.settings, copy) is None


def test_root_needs_no_second_factor_when_that_becomes_required(plane: PlaneMachine) -> None:
    plane.sign_in().close()
    plane.server.stop()
    plane.server.env["NANNY_SECOND_FACTOR"] = "required"
    plane.start()
    assert "admin@example.com" in plane.run("whoami")


def test_no_session_for_another_user_another_plane_or_a_closed_account(plane: PlaneMachine) -> None:
    viewer, settings = ended(plane, "viewer"), plane.server.settings
    os.chown(credential.file(plane.environ), 65534, 65534)
    assert "nanny-ops-admin user password" in plane.run("whoami", fails=True)
    foreign = sessions.begin(Keyring(b"another key"), "user-unknown", now())["refresh_token"]
    assert renewed(settings, replace(viewer, url="https://ops.example.com", refresh_token=foreign)) is None
    for known in (viewer, replace(viewer, refresh_token=foreign, email="viewer@example.com")):
        assert getattr(renewed(settings, known), "email", "") == "viewer@example.com"
    for verb in ("disable", "remove"):
        plane.run("user", verb, "--local", "--email", "viewer@example.com")
        assert renewed(settings, viewer) is None
