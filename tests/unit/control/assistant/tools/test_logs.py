import asyncio
import json
import threading

import pytest

from nanny_ops.control.assistant import registry
from nanny_ops.control.assistant.tools import logs
from nanny_ops.control.db.database import READERS, ping
from nanny_ops.control.orders.store.output_store import Outputs
from nanny_ops.errors import ValidationFailed
from tests.unit.control.assistant.site import Site


def test_json_lines_keep_their_level_and_times(known: Site) -> None:
    lines = [json.dumps({"timestamp": f"t{n}", "level": "WARNING", "message": f"job {n} failed"}) for n in (1, 2, 3)]
    [row] = known.call("log_analyzer", text="\ufeff" + "\r\n".join(lines)).rows
    assert row == {
        "template": "job {N} failed",
        "severity": "warning",
        "count": 3,
        "first_seen": "t1",
        "last_seen": "t3",
    }


def test_secrets_and_odd_lines_are_harmless(known: Site) -> None:
    found = known.call("log_analyzer", text="password=swordfish\n" + '{"a":' * 5000 + '\n{"message": "\\ud800\\u0000"}')
    assert found.figures["lines"] == 3
    assert b"swordfish" not in json.dumps(found.rows, ensure_ascii=False).encode()


def test_the_output_of_an_order_is_read(site: Site) -> None:
    Outputs(site.settings.data_dir).append("scan-web1", "stderr", 0, b"E: Unable to fetch 3 archives\n")
    assert site.call("log_analyzer", order_id="scan-web1").figures["errors"] == 1


async def test_analyses_leave_the_readers_of_the_database_free(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    began, go = threading.Event(), threading.Event()

    def slow(text: str) -> str:
        began.set()
        assert go.wait(60)
        return text

    monkeypatch.setattr(logs, "masked_text", slow)
    calls = [asyncio.create_task(registry.read(site.context, "log_analyzer", {"text": "a"})) for _ in range(READERS)]
    try:
        await asyncio.to_thread(began.wait, 60)
        await site.context.database.read(ping)
    finally:
        go.set()
    assert [result.total for result in await asyncio.gather(*calls)] == [1] * READERS


def test_patterns_are_few_since_each_is_compared_with_every_name(known: Site) -> None:
    with pytest.raises(ValidationFailed, match="at most 100 patterns"):
        known.call("inventory_search", targets=[f"[w{number}]*" for number in range(101)])
