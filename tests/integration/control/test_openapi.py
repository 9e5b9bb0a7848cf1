"""The OpenAPI document is true: whatever is sent, no 5xx, and no status that the document does not name."""

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any
from urllib.parse import urlsplit

import httpx
import pytest
import requests
import schemathesis
from hypothesis import HealthCheck, Phase, given, settings
from hypothesis.errors import Unsatisfiable
from schemathesis import GenerationMode
from schemathesis.core.control import SkipTest

from nanny_ops.control.http import named_guest
from tests.integration.control import resources, snapshots
from tests.integration.control.conftest import Server, enrol_by, make_server, sign_in
from tests.integration.control.old_agent import enrol_old

#: Streams: schemathesis would wait for their end. test_realtime_api.py and others have them.
WATCHED = ["/api/patches/{operation_id}/stream"]
WATCHED += [f"/api/{noun}/stream" for noun in ("reboots/{reboot_id}", "updates/{update_id}", "orders/{order_id}")]
STREAMS = ["/api/realtime", "/api/proxmox/events/stream", "/api/playbook-runs/{run_id}/stream", *WATCHED]
STREAMS += ["/api/events/{chat_id}"]
#: These end the tokens with which the test goes on.
LEFT_OUT = [*STREAMS, "/api/auth/logout", "/api/agents/{agent_id}/revoke", "/api/join/leave"]
#: Generated requests per operation. Generating costs more than sending, so that all principals send the same ones.
FEW = {GenerationMode.POSITIVE: 3, GenerationMode.NEGATIVE: 2}
MANY = {GenerationMode.POSITIVE: 10, GenerationMode.NEGATIVE: 6}
#: Requests to an operation that has refused the principal every time.
AT_THE_GATE = 4
#: Here the person is an admin, since an operator would be refused.
FOR_ADMINS = ("/api/notifications", "/api/settings", "/api/llm-cache")
#: Seconds for an answer on a busy machine; the first request for the document loads every router.
TIMEOUT = 180


@pytest.fixture(scope="module", params=[FEW, pytest.param(MANY, marks=pytest.mark.repeat)], ids=["few", "many"])
def examples(request: pytest.FixtureRequest) -> dict[GenerationMode, int]:
    """How many requests are generated."""
    return request.param


@pytest.fixture(scope="module")
def fuzzed(tmp_path_factory: pytest.TempPathFactory, examples: dict[GenerationMode, int]) -> Iterator[Server]:
    """A control plane of its own, since what is sent revokes agents and signs people out."""
    server = make_server(tmp_path_factory.mktemp("fuzzed") / "data")
    server.start()
    yield server
    said = server.log()
    server.stop()
    assert "unexpected error" not in said


@pytest.fixture(scope="module")
def document(fuzzed: Server) -> dict[str, Any]:
    """The OpenAPI document."""
    found: dict[str, Any] = httpx.get(f"{fuzzed.url}/openapi.json", timeout=TIMEOUT).raise_for_status().json()
    return found


@dataclass(frozen=True)
class Known:
    """Tokens of each kind of principal, ids of things that are there, and the only URL that the server is given."""

    tokens: dict[str, str]
    ids: dict[str, str]
    url: str


@pytest.fixture(scope="module")
def known(fuzzed: Server) -> Iterator[Known]:
    """Fill the store with one thing of each kind."""
    with sign_in(fuzzed, "operator") as operator, sign_in(fuzzed, "admin") as admin, resources.refusing_url() as url:
        agent = enrol_by(fuzzed, operator, "fuzzed", platform="debian", platform_family="debian")
        agent.client.close()
        order = operator.post("/api/patches", json={"agent_id": agent.id, "mode": "dry-run"}).json()
        question = {"agent_id": agent.id, "issue": "why is it slow at night"}
        ids = {
            "agent_id": agent.id,
            "operation_id": order["id"],
            "order_id": order["id"],
            "script_id": order["script_id"],
            "investigation_id": operator.post("/api/investigations", json=question).json()["id"],
        }
        tokens = {"person": operator.headers["Authorization"], "agent": agent.client.headers["Authorization"]}
        old = enrol_old(fuzzed, operator)
        old.client.close()
        ids |= snapshots.make(fuzzed, "team-default", agent.id)
        ids["reboot_id"] = operator.post("/api/reboots", json={"agent_id": old.id}).json()["id"]
        ids |= resources.make(fuzzed, "team-default", operator, admin, url)
        yield Known({**tokens, "admin": admin.headers["Authorization"]}, ids, url)


@pytest.mark.rows("G0-ER-01")
def test_generated_requests_get_responses_matching_the_schema(
    fuzzed: Server, document: dict[str, Any], examples: dict[GenerationMode, int], request: pytest.FixtureRequest
) -> None:
    schema = schemathesis.openapi.from_dict(document).exclude(path=LEFT_OUT)
    operations = [found.ok() for found in schema.get_all_operations()]
    assert len(operations) > 250
    # Deletions come last, parts before the whole, so that the other operations find the resources.
    operations.sort(key=lambda one: (1, -len(one.path)) if one.method.lower() == "delete" else (0, 0))
    generated = [[case for mode in examples for case in generate(one, mode, examples[mode])] for one in operations]
    known: Known = request.getfixturevalue("known")  # only now, since its tokens expire
    failures: list[str] = []
    for operation, cases in zip(operations, generated, strict=True):
        assert cases, operation.label
        for index, case in enumerate(cases):
            prepare(case, known, real=index % 2 == 0)
    with requests.Session() as session:
        session.trust_env = False
        for who in ("person", "agent", "nobody"):
            for cases in generated:
                token = known.tokens.get("admin" if who == "person" and cases[0].path.startswith(FOR_ADMINS) else who)
                failures += [f"{who}: {failure}" for failure in send(session, fuzzed, cases, token)]
    assert not failures, "\n".join(failures)
    for who, token in known.tokens.items():
        answer = httpx.get(f"{fuzzed.url}/api/agents", headers={"Authorization": token}, timeout=TIMEOUT)
        assert answer.status_code != 401, f"the token of the {who} ended during the test"


def generate(operation: Any, mode: GenerationMode, count: int) -> list[Any]:
    """Return valid or invalid requests, the same in every run."""
    cases: list[Any] = []

    @settings(max_examples=count, derandomize=True, phases=[Phase.generate], suppress_health_check=list(HealthCheck))
    @given(case=operation.as_strategy(mode))
    def collect(case: Any) -> None:
        cases.append(case)

    try:
        collect()
    except (Unsatisfiable, SkipTest):
        if mode is GenerationMode.POSITIVE:  # an operation may well have no invalid request
            raise
    return cases


def prepare(case: Any, known: Known, *, real: bool) -> None:
    """Pin the URLs of a request; with ``real`` it also names things that are there."""
    case.body = pinned(case.body, known.url)
    if real:
        ids = resources.ids_for(case.path, known.ids)
        if case.path.startswith("/api/tools/"):
            ids = {"name": "fleet_health"}
        case.path_parameters = {name: ids.get(name, value) for name, value in case.path_parameters.items()}
        is_order = named_guest.REPLACED.get(case.path) == "vmid"
        if isinstance(case.body, dict) and ("agent_id" in case.body or is_order):
            case.body.pop("guest", None)
            case.body["agent_id"] = known.ids["agent_id"]
        case.headers.pop("Authorization", None)


def pinned(value: Any, url: str, name: str = "") -> Any:
    """Replace each URL and mail server: the control plane fetches calendars and sends to notification targets."""
    if isinstance(value, dict):
        return {key: pinned(item, url, str(key)) for key, item in value.items()}
    if isinstance(value, list):
        return [pinned(item, url, name) for item in value]
    if name == "server" and isinstance(value, str):
        return urlsplit(url).netloc
    return url if value and isinstance(value, str) and name.endswith(("url", "urls", "uri")) else value


def send(session: requests.Session, server: Server, cases: list[Any], token: str | None) -> list[str]:
    """Send the requests of one operation, and describe one for each wrong status."""
    wrong: dict[int, str] = {}
    seen: set[int] = set()
    headers = {"Authorization": token} if token else {}
    for count, case in enumerate(cases, 1):
        sent = f"{case.operation.label} {case.path_parameters!a} {case.query!a} {case.body!a}"
        session.cookies.clear()
        try:
            answer = case.call(base_url=server.url, session=session, headers=headers, timeout=TIMEOUT)
        except requests.RequestException as error:
            return [*wrong.values(), f"{error!a} for {sent}"]
        status, definition = answer.status_code, case.operation.definition.raw
        if status >= 500 or str(status) not in definition["responses"]:
            wrong.setdefault(status, f"{status} {answer.content[:200]!a} for {sent}")
        seen.add(status)
        if count >= AT_THE_GATE and seen <= {401, 403} and definition.get("security") == [{"bearer": []}]:
            break
    return list(wrong.values())


def test_every_operation_has_a_summary_and_documents_its_refusals(document: dict[str, Any]) -> None:
    for path, operations in document["paths"].items():
        for method, operation in operations.items():
            assert operation["description"], (method, path)
            assert "503" in operation["responses"], (method, path)
            if operation.get("security"):
                assert {"401", "403"} <= operation["responses"].keys(), (method, path)
