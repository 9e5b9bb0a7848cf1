"""The tests that an admin gives a search, through the real command, routes and pages. The node is simulated."""

import html
import json
import os
import re
import shlex
import signal
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from datetime import timedelta
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import httpx
import pytest
from fastapi.testclient import TestClient
from typer.testing import CliRunner, Result

from nanny_ops.cli.operator.patching import patch, patch_downgrade, patch_wait, search_session, search_tester
from nanny_ops.client import Client
from nanny_ops.control.agents.store import agent_store
from nanny_ops.errors import Conflict, SettingsError, ValidationFailed
from nanny_ops.protocol.downgrade_run import SearchQuestion
from tests.support.operator_client import sign_in_as, submit
from tests.unit.control.downgrades.site import SOURCES, Node

ALL_UPDATED = dict.fromkeys(SOURCES, 2)
ONLY_OPENSSL_OLD = ALL_UPDATED | {"openssl": 1}
QUESTION = SearchQuestion(step=2, text="Test web1 now.", expires_at="")


@dataclass
class Workstation:
    """Runs the command. The file ``broken`` exists while the guest has the faulty update, so a real shell can test."""

    node: Node
    broken: Path
    sent: list[httpx.Request] = field(default_factory=list)
    #: Returns a response in place of the control plane's, or None.
    intercept: Callable[[httpx.Request], httpx.Response | None] = lambda _request: None

    def handle(self, request: httpx.Request) -> httpx.Response:
        self.sent.append(request)
        assert len(self.sent) < 300, "the search does not end"
        if response := self.intercept(request):
            return response
        path, http = request.url.raw_path.decode(), self.node.http
        if request.method == "GET":
            self.work(until_ended=path.removesuffix("/stream") if path.endswith("/stream") else "")
        headers = {**request.headers, "Authorization": http.headers["Authorization"]}
        found = http.request(request.method, path, content=request.read(), headers=headers)
        return httpx.Response(found.status_code, headers=dict(found.headers), content=found.content)

    def work(self, until_ended: str = "") -> None:
        for _ in range(50):
            self.node.now += timedelta(seconds=10)
            self.node.write(lambda tx: agent_store.change(tx, "a1", last_seen=self.node.now))
            self.node.work()
            self.broken.touch() if self.node.has["openssl"] == 2 else self.broken.unlink(missing_ok=True)
            if not until_ended or self.node.http.get(until_ended).json()["finished_at"]:
                return
        pytest.fail("the search does not end")

    def type(self, *words: str, answers: str = "") -> Result:
        return CliRunner().invoke(patch.app, ["downgrade", "web1", *words], input=answers)

    def run(self, when_working: str = "exit 0", *more: str) -> Result:
        """Search with a command that fails while the guest is broken."""
        command = f"if [ -e {shlex.quote(str(self.broken))} ]; then echo 'No cart.'; exit 7; fi; {when_working}"
        return self.type("--search", "--yes", "--run", command, *more)


@pytest.fixture
def admin(node: Node, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Workstation:
    node.signal = ""  # nanny-ops itself does not see the failure
    node.monday("openssl")
    made = Workstation(node, tmp_path / "broken")
    transport = httpx.MockTransport(made.handle)
    monkeypatch.setattr(
        patch_downgrade, "connect", lambda: Client("http://127.0.0.1", transport=transport, sleep=lambda _seconds: None)
    )
    monkeypatch.setattr(search_session, "time", SimpleNamespace(sleep=lambda _seconds: None))
    return made


@pytest.fixture
def default_signals() -> Iterator[None]:
    """Undo nohup or a background shell, under which the command would ignore these signals."""
    previous = {number: signal.signal(number, signal.default_int_handler) for number in (signal.SIGINT, signal.SIGHUP)}
    yield
    for number, handler in previous.items():
        signal.signal(number, handler)


def printed_json(done: Result) -> Any:
    """Return the JSON result; the control plane runs in the same process here, and logs to the same stream."""
    return json.loads(re.sub(r"(?m)^.*operation ended.*\n", "", done.stdout))


def test_run_finds_the_faulty_update_and_never_sends_the_command(admin: Workstation) -> None:
    done = admin.run("exit 0", "--json")
    assert done.exit_code == 0, done.output
    assert (printed_json(done)["faulty"], admin.node.has) == (["openssl"], ONLY_OPENSSL_OLD)
    assert re.search(r"Test 1: .*  No cart\.\nThe command exited with 7\..*Test 2: ", done.stderr, re.DOTALL)
    assert not [request for request in admin.sent if b"No cart" in request.content + request.url.raw_path]


@pytest.mark.parametrize(
    ("code", "result"), [(0, "works"), (1, "fails"), (125, "unclear"), (126, "fails"), (127, "fails")]
)
def test_exit_codes_after_the_first_test_mean_what_they_mean_to_git_bisect(code: int, result: str) -> None:
    assert search_tester.CommandTester(f"exit {code}", 60)(QUESTION) == result


def test_a_command_that_exceeds_its_time_limit_has_no_clear_result(capsys: pytest.CaptureFixture[str]) -> None:
    assert search_tester.CommandTester("exec sleep 60", 1)(QUESTION) == "unclear"
    assert "--run-timeout" in capsys.readouterr().err


@pytest.mark.parametrize(("name", "problem"), [("missing.sh", "was not found"), ("plain.sh", "is not executable")])
def test_a_command_that_cannot_start_is_an_error_and_changes_nothing(
    admin: Workstation, tmp_path: Path, name: str, problem: str
) -> None:
    (tmp_path / "plain.sh").write_text("exit 0\n")
    done = admin.type("--search", "--yes", "--run", str(tmp_path / name))
    assert (done.exit_code, problem in done.stderr) == (2, True), done.output
    assert not [record for record in admin.node.records if record["mode"] == "apply"]


@pytest.mark.usefixtures("default_signals")
@pytest.mark.parametrize(
    ("stop", "code"),
    [
        ("exit 128", patch_wait.CANCELLED),
        ("kill -KILL $$", patch_wait.CANCELLED),
        # More output than a pipe holds delays the signal until the command is being waited for.
        *((f"head -c 200000 /dev/zero; kill -{name} $PPID; exec sleep 60", 130) for name in ("INT", "HUP", "TERM")),
    ],
)
def test_a_stop_while_updates_are_downgraded_installs_them_again(admin: Workstation, stop: str, code: int) -> None:
    def interrupt_again(request: httpx.Request) -> None:
        if request.url.path.endswith("/cancel"):
            assert admin.node.has != ALL_UPDATED
            os.kill(os.getpid(), signal.SIGHUP)

    admin.intercept = interrupt_again
    done = admin.run(stop)
    assert (done.exit_code, admin.node.has) == (code, ALL_UPDATED), done.output
    assert "Waiting until all updates are installed again." in done.stderr


def lose_connection(admin: Workstation, requests: int) -> None:
    """Let this many requests fail, from the first one at which the faulty update is downgraded."""
    lost: list[httpx.Request] = []

    def intercept(request: httpx.Request) -> None:
        if admin.node.has["openssl"] == 1 and len(lost) < requests:
            lost.append(request)
            raise httpx.ReadError("connection reset")

    admin.intercept = intercept


def test_a_short_outage_of_the_control_plane_does_not_end_the_search(admin: Workstation) -> None:
    lose_connection(admin, 12)
    done = admin.run()
    assert (done.exit_code, admin.node.has) == (0, ONLY_OPENSSL_OLD), done.output
    assert "Trying again" in done.stderr


def test_after_a_lost_connection_the_search_installs_all_updates_again_by_itself(admin: Workstation) -> None:
    lose_connection(admin, 1000)
    done = admin.run()
    assert done.exit_code == patch_wait.UNKNOWN, done.output
    (order_id,) = re.findall(r"'nanny-ops task cancel (\S+)'", done.stderr)
    admin.node.now += timedelta(minutes=31)
    admin.work(until_ended=f"/api/orders/{order_id}")
    assert admin.node.has == ALL_UPDATED


def test_ask_repeats_its_question_after_a_typo_and_cancels_at_the_end_of_the_input(
    admin: Workstation, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(search_tester, "has_terminal", lambda: True)
    done = admin.type("--search", "--ask", "--json", "--yes", answers="yes\nStill fails\ns\nw\n")
    assert [step["result"] for step in printed_json(done)["steps"]] == ["fails", "unclear", "works"]
    assert done.stderr.count("Type w, f or s.") == 1
    assert (done.exit_code, admin.node.has) == (patch_wait.CANCELLED, ALL_UPDATED)


@pytest.mark.parametrize(
    ("line", "message"),
    [
        ("--run true", "add --search"),
        ("nginx --ask", "add --search"),
        ("--search --run true --ask", "either --run or --ask"),
        ("--search --run true --probe tcp:80", "either --run or --probe"),
        ("--search --run ''", "needs a command"),
        ("--search --ask", "needs a terminal"),
    ],
)
def test_a_mistake_in_the_options_is_explained_before_any_request(line: str, message: str) -> None:
    error = CliRunner().invoke(patch.app, f"downgrade web1 {line}").exception
    assert isinstance(error, SettingsError)
    assert message in error.message


def test_the_plan_of_a_search_names_some_sources_and_its_json_has_all_packages(
    admin: Workstation, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(patch_downgrade, "NAMED_SOURCES", 1)
    words = ("--search", "--probe", "tcp:80", "--dry-run")
    text, plan = admin.type(*words).stdout, printed_json(admin.type(*words, "--json"))
    assert text.startswith(f"Updates to test: {plan['chosen'][0]} and 2 more.")
    assert "libssl3" not in text
    packages = {one["source"]: [package["name"] for package in one["packages"]] for one in plan["updates"]}
    assert {source: packages[source] for source in plan["chosen"]} == SOURCES


def test_a_check_probe_finds_the_faulty_update(admin: Workstation) -> None:
    done = admin.type("--search", "--yes", "--allow-vendor", "--probe", "check:shop")
    assert (done.exit_code, admin.node.has) == (0, ONLY_OPENSSL_OLD), done.output
    tests = [probe for record in admin.node.records if record["mode"] == "dry-run" for probe in record["probes"]]
    assert {(probe["kind"], probe["unit"]) for probe in tests} == {("check", "shop")}


@pytest.mark.parametrize("probe", ["check:", "check:/etc/nanny-ops/checks.d/shop"])
def test_a_check_probe_without_a_plain_file_name_is_refused(admin: Workstation, probe: str) -> None:
    error = admin.type("--search", "--yes", "--probe", probe).exception
    assert isinstance(error, ValidationFailed | Conflict)
    assert "without the folder" in error.message


def page_of(node: Node) -> str:
    return f"/console/guests/{node.http.get('/api/proxmox/guests?vmid=100').json()['items'][0]['id']}/downgrade"


def hidden_fields(page: str, action: str) -> list[dict[str, Any]]:
    """Return what each form with this action would send."""
    forms = re.findall(rf'<form method="post" action="{action}".*?</form>', page, re.DOTALL)
    return [dict(re.findall(r'type="hidden" name="(\w+)" value="([^"]*)"', html.unescape(form))) for form in forms]


@pytest.mark.parametrize(
    ("query", "problem"),
    [
        ("test=url", "Enter the URL"),
        ("test=url&url=shop", "must begin with http://"),
        ("test=script&script=../x", "without the folder"),
        ("url=http://localhost/cart", "select it as the test"),
    ],
)
def test_the_console_shows_the_form_again_for_an_invalid_test(
    admin: Workstation, console: TestClient, query: str, problem: str
) -> None:
    page = console.get(f"{page_of(admin.node)}?search=true&{query}")
    assert (page.status_code, problem in page.text, "Show the plan" in page.text) == (200, True, True)
    assert "Start the search" not in page.text


@pytest.mark.parametrize(("query", "kind"), [("url&url=http://localhost/cart", "http"), ("script&script=<b>", "check")])
def test_the_console_searches_with_the_chosen_probe(
    admin: Workstation, console: TestClient, query: str, kind: str
) -> None:
    address = page_of(admin.node)
    plan = console.get(f"{address}?search=true&allow_vendor=true&test={query}").text
    assert "<b>" not in plan
    (fields,) = hidden_fields(plan, address)
    order_id = console.post(address, data=fields).url.path.rpartition("/")[2]
    admin.work(until_ended=f"/api/orders/{order_id}")
    assert admin.node.has == ONLY_OPENSSL_OLD
    assert admin.node.records[0]["probes"][0]["kind"] == kind


def test_an_operator_answers_the_questions_in_the_console(admin: Workstation, console: TestClient) -> None:
    node, address = admin.node, page_of(admin.node)
    search = submit(console, address, address, search="true", test="ask").url.path
    api = search.replace("console", "api")
    admin.work()
    viewer = sign_in_as(node.http, "viewer")
    assert "It works" not in viewer.get(search).text
    assert submit(viewer, search, f"{search}/answer", step=1, result="works").status_code == 403
    stranger = sign_in_as(node.http, "operator", "other")
    assert submit(stranger, "/console", f"{search}/answer", step=1, result="works").status_code == 404
    assert node.http.post(f"{api}/answer", json={"step": 2, "result": "works"}).status_code == 409
    assert node.http.post(f"{api}/answer", json={"step": 1, "result": "maybe"}).status_code == 422
    for _ in range(20):
        if buttons := hidden_fields(console.get(search).text, f"{search}/answer"):
            works, fails, _skip = buttons
            console.post(f"{search}/answer", data=fails if admin.broken.exists() else works).raise_for_status()
        admin.work()
    run = node.http.get(api).json()
    assert (run["faulty"], node.has) == (["openssl"], ONLY_OPENSSL_OLD)
    assert "still fails" in console.get(search).text
    entries = sign_in_as(node.http, "admin").get("/api/audit?action=downgrade.answer").json()["items"]
    assert len(entries) == len(run["steps"])
