"""Whom a guest asks for a tag. The real engine answers in tests/integration/applications/test_labels.py."""

import json
from collections.abc import Callable, Sequence

import pytest

from nanny_ops.machine.procedure.applications import registry
from nanny_ops.machine.procedure.applications.docker import Engine, Image
from nanny_ops.machine.procedure.target_query import Query, QueryResult
from nanny_ops.machine.targets.target import Lxc
from nanny_ops.protocol.image_name import ImageName

OLD, NEW = (f"sha256:{digit * 64}" for digit in "12")
IMAGE = Image(id=f"sha256:{'f' * 64}", architecture="amd64")
SILENT = QueryResult(code=124, output="", timed_out=True)


def asker(
    monkeypatch: pytest.MonkeyPatch, answer: Callable[[Sequence[str]], QueryResult], engine: Engine
) -> tuple[Callable[[str], registry.Newest], list[Sequence[str]]]:
    calls: list[Sequence[str]] = []

    def run(_target: object, queries: Sequence[Query]) -> list[QueryResult]:
        calls.extend(query.argv for query in queries)
        return [answer(query.argv) for query in queries]

    monkeypatch.setattr(registry, "run_queries", run)
    made = registry.Asker(Lxc(100, {}), engine)
    return lambda path: made.newest(ImageName("docker.io", path, "latest"), "", IMAGE, {OLD}), calls


def only_the_engine_names(digest: str) -> Callable[[Sequence[str]], QueryResult]:
    body = json.dumps({"Descriptor": {"digest": digest}, "Platforms": []})
    response = QueryResult(code=0, output=f"HTTP/1.0 200 OK\r\nContent-Type: application/json\r\n\r\n{body}\n")
    return lambda argv: response if "dial-stdio" in argv else SILENT


def test_the_client_is_not_asked_if_the_engine_names_what_runs(monkeypatch: pytest.MonkeyPatch) -> None:
    ask, calls = asker(monkeypatch, only_the_engine_names(OLD), Engine(root_dir=""))
    assert (ask("a/b"), ask("a/b"), len(calls)) == ((OLD, True, ""), (OLD, True, ""), 1)


def test_the_answer_of_the_engine_stands_where_the_client_gets_none(monkeypatch: pytest.MonkeyPatch) -> None:
    mirrors = ["http://cache/", "https://harbor.test/v2/hub/", "https://mirror.test/"]
    engine = Engine(root_dir="", registries={"Mirrors": mirrors}, proxy="http://xxxxx:xxxxx@proxy.test")
    ask, calls = asker(monkeypatch, only_the_engine_names(NEW), engine)
    assert ask("a/b") == (NEW, False, "")
    assert [(argv[-1], "--insecure" in argv) for argv in calls[1:]] == [
        (f"cache:80/a/b@{NEW}", True),
        (f"mirror.test/a/b@{NEW}", False),
        (f"a/b@{NEW}", False),
    ]
    assert "xxxxx" not in repr(calls)


def test_a_registry_that_stays_silent_does_not_hold_up_the_check_for_each_tag(monkeypatch: pytest.MonkeyPatch) -> None:
    ask, calls = asker(monkeypatch, lambda _argv: SILENT, Engine(root_dir="", proxy="http://proxy.test"))
    problems = {ask(f"a/{number}").problem for number in range(20)}
    assert problems == {"The guest got no answer from the registry: it did not answer in time."}
    assert len(calls) == 2 * registry.MAX_TIMEOUTS
    assert "HTTPS_PROXY=http://proxy.test" in calls[-1]
