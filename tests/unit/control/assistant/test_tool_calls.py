import pytest

from nanny_ops.control.assistant import registry, tool_calls
from nanny_ops.errors import Unavailable
from nanny_ops.protocol.assistant import ToolCall
from tests.unit.control.assistant.site import Site


def fail(monkeypatch: pytest.MonkeyPatch, times: int) -> None:
    """Let the next calls of tools find the database unavailable."""
    read, failures = registry.read, [Unavailable()] * times

    async def flaky(*arguments: object) -> object:
        if failures:
            raise failures.pop()
        return await read(*arguments)

    monkeypatch.setattr(registry, "read", flaky)
    monkeypatch.setattr(tool_calls, "BACKOFF", (0, 0))


async def test_two_failures_are_retried(known: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    fail(monkeypatch, 2)
    assert "has quorum" in await known.answer("do we have quorum?")


async def test_only_the_data_step_fails_a_run_and_each_call_has_a_result(
    known: Site, monkeypatch: pytest.MonkeyPatch
) -> None:
    fail(monkeypatch, 6)
    assert (await known.ask("which guests are oversized?")).results.report.partial
    with pytest.raises(Unavailable):
        await known.ask("do we have quorum?")
    assert [type_ for type_, _ in known.events] == ["reasoning", "tool.call", "tool.result"] * 2


async def test_calls_are_limited(known: Site) -> None:
    state = await known.ask("", calls=[ToolCall(tool="quorum_check")] * 20)
    assert (len(state.evidence), state.results.report.partial) == (tool_calls.MAX_CALLS, True)
