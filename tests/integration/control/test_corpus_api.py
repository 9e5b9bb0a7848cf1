"""Corpora over HTTP."""

import httpx
import pytest

from nanny_ops.protocol.documents.corpus import MAX_DOCUMENT

TEXT = "# Tape robot\n\n## Jam\n\nRun `mtx unload && echo <ok>` when the gripper jams.\n"


@pytest.mark.rows("K-01", "K-02", "K-03", "ER-11")
def test_create_list_rename_delete(operator: httpx.Client, viewer: httpx.Client, stranger: httpx.Client) -> None:
    body = {"name": "Site Notes", "description": "Ours", "metadata": {"version": "1.0"}}
    answers = [client.post("/api/corpus/", json=body) for client in (viewer, operator, operator)]
    assert [answer.status_code for answer in answers] == [403, 200, 409]
    assert answers[2].json()["error"]["code"] == "DB_RECORD_EXISTS"
    made, listed = answers[1].json(), viewer.get("/api/corpus/").json()
    assert made.items() >= {**body, "status": "creating"}.items()
    assert listed[-1] == {**made, "status": "active"}
    assert viewer.get("/api/corpus/?skip=1&limit=2").json() == listed[1:3]
    assert {"corpus_site_notes_v1", "corpus_runbooks_v1"} <= set(viewer.get("/api/corpus/tables").json())
    assert stranger.get(f"/api/corpus/{made['id']}").status_code == 404
    assert operator.put(f"/api/corpus/{made['id']}", json={"name": "old"}).json()["metadata"] == body["metadata"]
    assert [operator.delete(f"/api/corpus/{name}").status_code for name in ("old", "old", "runbooks")] == [
        200,
        404,
        409,
    ]


@pytest.mark.rows("K-02")
@pytest.mark.parametrize(
    "rest", ['" "', r'"a\u0000"', r'"a", "metadata": {"\ud800": 1}', '"a", "metadata": {"x": 1e999}']
)
def test_a_bad_corpus_is_refused(operator: httpx.Client, rest: str) -> None:
    answer = operator.post("/api/corpus/", content=f'{{"name": {rest}}}', headers={"Content-Type": "application/json"})
    assert answer.status_code == 400


@pytest.mark.rows("K-04")
def test_documents_are_added_once_found_and_deleted(operator: httpx.Client, stranger: httpx.Client) -> None:
    path, question = "/api/corpus/runbooks/documents", {"q": 'jammed "gripper*'}
    first, again = (
        operator.post(path, content=text) for text in (TEXT, TEXT.replace("\n", "\r\n").encode("utf-8-sig"))
    )
    assert (first.status_code, again.status_code, first.json()) == (201, 200, again.json())
    [hit] = operator.get("/api/corpus/runbooks/search", params=question).json()
    assert (hit["title"], hit["heading"], hit["snippet"]) == ("Tape robot", "Jam", TEXT.splitlines()[-1])
    assert stranger.get("/api/corpus/search", params=question).json() == []
    assert operator.get(f"{path}/{hit['document_id']}").json()["content"] == TEXT
    operator.delete(f"{path}/{hit['document_id']}").raise_for_status()
    assert operator.get("/api/corpus/search", params=question).json() == []


@pytest.mark.rows("ER-24", "ER-25")
def test_binary_empty_and_large_documents_are_refused(operator: httpx.Client) -> None:
    answers = [
        operator.post("/api/corpus/runbooks/documents", content=body)
        for body in (b"\x89PNG", b" \n", b"x" * (MAX_DOCUMENT + 1))
    ]
    found = [(answer.status_code, answer.json()["error"]["code"]) for answer in answers]
    assert found == [(422, "DATA_PARSING_ERROR"), (422, "DATA_VALIDATION_ERROR"), (413, "PAYLOAD_TOO_LARGE")]
