import pytest

from tests.unit.control.assistant.site import Site


async def test_runbooks_and_incidents_are_found(site: Site) -> None:
    diagnosis = {"root_cause": "The zeppelin queue was full.", "resolution_plan": "Drain it.", "confidence": "High"}
    diagnosis |= {"leads": [{"rule": "idle", "title": "The mast is idle", "confidence": "Low"}]}
    ended = {"result": {"diagnosis": diagnosis, "resolution": "Drain it."}, "finished_at": site.now}
    request = {"issue": "The zeppelin is late", "priority": "low"}
    site.database.write_now(lambda tx: site.order(tx, "inv-1", "web1", kind="investigation", request=request, **ended))
    assert "lvextend" in await site.answer("How do I fix a full thin pool?")
    assert "queue was full" in await site.answer("Have we seen a late zeppelin before?")
    assert "Drain it." in site.call("investigation_status", targets=["web1"]).summary
    assert "The mast is idle" in site.call("investigation_status", targets=["web1"]).summary


@pytest.mark.parametrize(("answer", "note"), [("No cause found.", ""), ("The disk is full.", " (medium confidence)")])
async def test_only_a_cause_has_a_confidence(site: Site, answer: str, note: str) -> None:
    diagnosis = {"root_cause": answer, "resolution_plan": "Look again.", "confidence": "Medium"}
    ended = {"result": {"diagnosis": diagnosis, "resolution": "Look again."}, "finished_at": site.now}
    request = {"issue": "The zeppelin is late", "priority": "low"}
    site.database.write_now(lambda tx: site.order(tx, "inv-1", "web1", kind="investigation", request=request, **ended))
    assert f"has ended{note}. {answer}" in site.call("investigation_status", targets=["web1"]).summary


@pytest.mark.parametrize("task", ["update all my LXCs", "rename a node", "stop a service", "mount a disk"])
async def test_a_runbook_that_only_shares_words_is_no_answer(site: Site, task: str) -> None:
    assert "lvextend" in await site.answer("How do I fix a full thin pool?")
    result = site.call("runbook_search", text=f"How do I {task}?")
    assert (result.status, result.rows) == ("insufficient_data", [])
