"""The chat page without JavaScript."""

from fastapi.testclient import TestClient

from tests.support.operator_client import submit

PAGE = "/console/chat"


def test_a_form_that_is_sent_twice_asks_once(console: TestClient) -> None:
    first, second = (submit(console, PAGE, PAGE, question="<b>a</b>\r\nb", key="k") for _ in range(2))
    assert first.url == second.url
    assert second.text.count("&lt;b&gt;a&lt;/b&gt;\nb") == second.text.count("Queued") == 1


def test_a_refused_question_stays_in_the_form(console: TestClient) -> None:
    page = submit(console, PAGE, PAGE, question="x" * 10_001, _form="composer").text
    assert "shorten it to 10000" in page
    assert "x" * 10_001 in page


def test_a_conversation_is_renamed_archived_and_restored(console: TestClient) -> None:
    path = submit(console, PAGE, PAGE, question="Hello").url.path
    submit(console, path, path, title="Night shift")
    assert "Your question" not in submit(console, path, path, status="archived").text
    assert ["Night shift" in console.get(PAGE + query).text for query in ("", "?archived=true")] == [False, True]
    assert "Your question" in submit(console, path, path, status="active").text
    assert console.get(f"{PAGE}/thread_unknown").status_code == 404
