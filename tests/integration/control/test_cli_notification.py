"""``nanny-ops notification`` and its API, with a real control plane, SMTP server and HTTP server."""

import base64
import json
from collections.abc import Callable, Iterator
from pathlib import Path

import httpx
import pytest
from typer.testing import CliRunner, Result

from nanny_ops.cli.operator.notifications import notification
from nanny_ops.client import Client
from nanny_ops.client.notification import PATH
from nanny_ops.control.notifications.api import router
from tests.fakes.receiver import serve_hook, serve_mail
from tests.integration.control.conftest import Server, make_server, sign_in
from tests.support.waiting import until

Command = Callable[..., Result]


@pytest.fixture(scope="module")
def plane(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Server]:
    running = make_server(tmp_path_factory.mktemp("notifications") / "data")
    running.start()
    yield running
    running.stop()


@pytest.fixture(scope="module")
def api(plane: Server) -> Iterator[httpx.Client]:
    with sign_in(plane, "admin") as client:
        yield client


@pytest.fixture
def command(plane: Server, api: httpx.Client, monkeypatch: pytest.MonkeyPatch) -> Iterator[Command]:
    monkeypatch.setattr(notification, "connect", lambda: Client(plane.url, token=api.headers["Authorization"][7:]))
    yield lambda *words, stdin="": CliRunner().invoke(notification.app, words, input=stdin)
    for target in api.get(PATH).json()["items"]:
        api.delete(f"{PATH}/{target['id']}")


def hold(api: httpx.Client, package: str, reason: str = "test") -> None:
    api.post("/api/package-exceptions", json={"package": package, "reason": reason}).raise_for_status()


def test_an_event_arrives_as_mail(api: httpx.Client, command: Command, tmp_path: Path) -> None:
    with serve_mail() as mailbox:
        (tmp_path / "url").write_text(f"{mailbox.url}\r\n", encoding="utf-8-sig")
        assert command("add", "mail", "--url-file", str(tmp_path / "url"), "--rule", "all").exit_code == 0
        hold(api, "nginx", "größer <b>als</b>")
        until(lambda: "sent" in command("log", "mail").output)
    [mail] = mailbox.mails
    assert (mail["To"], mail["Subject"]) == ("ops@example.com", "[nanny-ops] nginx: hold added")
    assert "größer <b>als</b>" in mail.get_body(("plain",)).get_content()


def test_a_mail_address_needs_no_url(command: Command) -> None:
    with serve_mail(login=("me", "p@ss word")) as mailbox:
        account = ["--mail", "a@example.com", "--mail", "b@example.com", "--server", f"127.0.0.1:{mailbox.port}"]
        added = command("add", "mail", *account, "--user", "me", stdin="p@ss word\r\n")
        assert added.output.startswith("Added mail (a@example.com, b@example.com): report, failures.")
        assert command("test", "mail").exit_code == 0
    assert mailbox.mails[0]["To"] == "a@example.com, b@example.com"
    assert "--mail: give a mail address" in str(command("add", "other", "--mail", "nobody").exception)
    assert "add --mail" in str(command("change", "mail", "--server", "localhost").exception)


def test_a_refused_recipient_is_named_and_the_other_gets_each_mail_once(
    plane: Server, api: httpx.Client, command: Command
) -> None:
    good, bad = "ops@example.com", "gone@example.com"
    with serve_mail() as mailbox:
        mailbox.refusals[bad] = "550 5.1.1 User unknown"
        command("add", "mail", "--mail", f"{good},{bad}", "--server", f"127.0.0.1:{mailbox.port}", "--rule", "all")
        assert f"refused {bad} (status 550). It accepted the message for {good}" in str(
            command("test", "mail").exception
        )
        hold(api, "apache2")
        until(lambda: bad in command("log", "mail").output)
        plane.kill()
        plane.start()
        hold(api, "exim4")
        until(lambda: command("log", "mail").output.count(bad) == 2)
    titles = ["Test notification", "apache2: hold added", "exim4: hold added"]
    assert mailbox.subjects(good) == [f"[nanny-ops] {title}" for title in titles]
    assert all(bad in text for text in mailbox.texts)
    assert all(f"refused {bad}" in " ".join(command(*words).output.split()) for words in (["list"], ["log", "mail"]))
    assert api.get(f"{PATH}/mail").json()["refused"] == [bad]


def test_a_signed_webhook_survives_a_kill(plane: Server, api: httpx.Client, command: Command) -> None:
    with serve_hook() as hook:
        secret = json.loads(command("add", "hook", "--rule", "all", "--json", stdin=f"{hook.url}/hunter2").output)[
            "secret"
        ]
        hook.status = 503
        assert "status 503" in str(command("test", "hook").exception)
        hold(api, "redis")
        until(lambda: any(item["error"] for item in api.get(f"{PATH}/hook/deliveries").json()["items"]))
        plane.kill()
        hook.status = 200
        plane.start()
        until(lambda: hook.accepted)
        assert command("test", "hook").output == "Sent a test message to hook.\n"
    assert [message["type"] for message in hook.accepted] == ["exception.added", "test"]
    assert all(post.is_signed_with(base64.b64decode(secret.removeprefix("whsec_"))) for post in hook.posts)
    shown = [plane.log(), api.get("/api/audit").text, command("list").output, command("show", "hook", "--json").output]
    shown += [file.read_text("latin-1") for file in plane.data_dir.glob("nanny-ops.db*")]
    assert not any(secret in text or "hunter2" in text for text in shown)


def test_roles_and_bad_input(plane: Server, api: httpx.Client, command: Command) -> None:
    with serve_hook() as hook, sign_in(plane, "operator") as operator, sign_in(plane, "stranger") as stranger:
        body = {"name": "x", "url": f"{hook.url}/hunter2"}
        for wrong in (
            {"name": "a/b"},
            {"url": "hunter2"},
            {"rules": []},
            {"events": ["rolout"]},
            {"secret": "hunter2"},
        ):
            answer = api.post(router.prefix, json=body | wrong)
            assert answer.status_code == 422
            assert "hunter2" not in answer.text
        assert [client.post(PATH, json=body).status_code for client in (operator, api, api)] == [403, 201, 409]
        assert (operator.post(f"{PATH}/x/test").status_code, stranger.get(f"{PATH}/x").status_code) == (403, 404)
        assert "disabled" in command("change", "x", "--disable").output
        assert [command("remove", "x").exit_code for _ in range(2)] == [0, 1]
