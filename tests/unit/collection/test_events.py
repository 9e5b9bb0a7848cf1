"""The source of events: lines become events, the position survives, and what is wrong is said at once."""

import asyncio
import json
from pathlib import Path
from types import ModuleType
from typing import Any

import pytest

from tests.support.waiting import until_async


def test_lines_become_events(source: ModuleType) -> None:
    lines = source.EventParser()
    said = [": ping", "", "event: record", "id: 7", "data: {", "data:}", "", "retry: 5", ""]
    assert [event for line in said if (event := lines.feed(line))] == [("record", "7", "{\n}")]


def test_position_is_saved_and_reloaded(source: ModuleType, tmp_path: Path) -> None:
    file = tmp_path / "seq"
    source.Position(str(file)).save("12")
    assert source.Position(str(file)).seq == "12"
    assert [path.name for path in tmp_path.iterdir()] == ["seq"]
    file.write_text("moon")
    with pytest.raises(ValueError, match="no event number"):
        source.Position(str(file))
    assert source.Position(None).seq == ""


@pytest.mark.parametrize(
    ("kinds", "fits"), [([], True), (["guest"], True), (["guest.started"], True), (["gue"], False), (["node"], False)]
)
def test_kind_filter_matches_exact_kinds_and_prefixes(source: ModuleType, kinds: list[str], fits: bool) -> None:
    assert source.matches("guest.started", kinds) is fits


@pytest.mark.parametrize(
    "args",
    [{"url": "http://ops.example.com", "token": "x"}, {"url": "moon", "token": "x"}, {"token": "x"}],
)
def test_invalid_source_arguments_raise_at_startup(source: ModuleType, args: dict[str, Any]) -> None:
    with pytest.raises(ValueError, match=r"nanny\.ops\.events"):
        asyncio.run(source.main(asyncio.Queue(), args))


def test_lost_events_are_delivered_as_a_gap_event(source: ModuleType, tmp_path: Path) -> None:
    queue: asyncio.Queue[Any] = asyncio.Queue()
    (tmp_path / "seq").write_text("1\n")
    position = source.Position(str(tmp_path / "seq"))
    gap = ("gap", "9", '{"last_seen": 1, "resumes_after": 9}')
    asyncio.run(source.deliver("https://ops", gap, position, source.EventSink(queue, {}), ["gap"]))
    assert queue.get_nowait()["nanny"] == {"kind": "gap", "last_seen": 1, "resumes_after": 9, "seq": 9}
    assert position.seq == "9"
    asyncio.run(source.deliver("https://ops", gap, position, source.EventSink(queue, {}), ["patch"]))
    assert queue.empty()


def record(seq: int, **fields: Any) -> tuple[str, str, str]:
    """Return an event as it is read from the stream."""
    return ("record", str(seq), json.dumps({"record": {"kind": "patch.ended", "name": "web", **fields}}))


def test_the_number_is_kept_when_the_engine_has_stored_the_event(source: ModuleType, tmp_path: Path) -> None:
    async def told() -> tuple[str, str, dict[str, Any]]:
        queue: asyncio.Queue[Any] = asyncio.Queue()
        stored: asyncio.Queue[Any] = asyncio.Queue()
        position = source.Position(str(tmp_path / "deep" / "seq"))
        way = source.EventSink(queue, {"eda_feedback_queue": stored})
        handing = asyncio.create_task(source.deliver("https://ops", record(7), position, way, []))
        event = await queue.get()
        await asyncio.sleep(0)
        before = position.seq
        way.save_delay = 0.01  # a second, so that what the engine has stored is on its disk
        await stored.put(event)
        await handing
        assert not position.path.exists()
        await until_async(position.path.exists)
        return before, position.path.read_text().strip(), event

    before, after, event = asyncio.run(told())
    assert (before, after) == ("", "7")
    assert event == source.as_event("https://ops", {"kind": "patch.ended", "name": "web"}, "7")
    assert event["meta"]["uuid"] != source.as_event("https://ops", {}, "8")["meta"]["uuid"]


def test_an_engine_that_takes_nothing_ends_the_source(source: ModuleType, tmp_path: Path) -> None:
    position = source.Position(str(tmp_path / "seq"))
    way = source.EventSink(asyncio.Queue(), {"eda_feedback_queue": asyncio.Queue()}, timeout=0)
    with pytest.raises(source.NotAccepted, match="was not accepted"):
        asyncio.run(source.deliver("https://ops", record(7), position, way, []))
    assert position.seq == "", "begun anew, it tells that event again"


def test_plays_are_limited_to_the_host_unless_they_are_for_others(source: ModuleType, tmp_path: Path) -> None:
    queue: asyncio.Queue[Any] = asyncio.Queue()
    for limited in (True, False):
        way = source.EventSink(queue, {"limit_to_host": limited})
        asyncio.run(source.deliver("https://ops", record(7), source.Position(None), way, []))
    assert queue.get_nowait()["meta"]["hosts"] == ["web"]
    assert "hosts" not in queue.get_nowait()["meta"]


def test_jinja2_override_header_is_neutralized(source: ModuleType) -> None:
    told = {"reason": "#jinja2:variable_start_string:'[['\n[[ 1 ]]", "name": "a #jinja2: b"}
    found = source.escape_templates(told)
    assert found["reason"].startswith("# jinja2:")
    assert found["name"] == told["name"]


def test_template_delimiters_in_events_are_neutralized(source: ModuleType) -> None:
    told = {"name": "{{ lookup('pipe', 'id') }}", "detail": {"reason": ["{{{ x }}}", "{% if %}", "{# #}", "{}"]}}
    event = source.as_event("https://ops", told, "1")
    assert event["nanny"]["detail"]["reason"] == ["{ { { x }}}", "{ % if %}", "{ # #}", "{}"]
    assert "{{" not in str(event["meta"])
    assert "{{" not in event["nanny"]["name"]


@pytest.mark.parametrize(
    "name", ["all", "ungrouped", "localhost", "::1", "web*", "a:b", "!web", "~.*", "web,db", "@f", "&x"]
)
def test_name_that_is_an_ansible_pattern_matches_no_host(source: ModuleType, name: str) -> None:
    assert source.as_event("https://ops", {"name": name}, "1")["meta"]["hosts"] == ["nobody.invalid"]
    assert source.as_event("https://ops", {"name": "web-1.example_x"}, "1")["meta"]["hosts"] == ["web-1.example_x"]


@pytest.mark.parametrize(
    ("after", "seconds"),
    [("40", 40), ("Fri, 18 Dec 2026 18:00:40 GMT", 40), ("soon", 0), ("", 0), ("Fri, 99 Dec 2026 18:00:40 GMT", 0)],
)
def test_retry_after_parses_seconds_and_dates(source: ModuleType, after: str, seconds: float) -> None:
    assert source.retry_after({"Retry-After": after, "Date": "Fri, 18 Dec 2026 18:00:00 GMT"}) == seconds
