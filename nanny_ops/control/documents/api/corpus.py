"""Corpora: create, fill, search."""

from dataclasses import replace
from functools import partial
from typing import Annotated, Any

from fastapi import Depends, Query, Request, Response

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.documents import corpus, corpus_builtin
from nanny_ops.control.documents.store import corpus_store
from nanny_ops.control.http.access import INVALID_IS_400, AsUser
from nanny_ops.control.http.envelope import Envelope, Slice, slice_dependency
from nanny_ops.control.http.router import Router
from nanny_ops.control.state import Control
from nanny_ops.control.support.computation import compute
from nanny_ops.errors import DataUnreadable
from nanny_ops.protocol.documents.corpus import Corpus, CorpusRequest, Document, Hit

router = Router(prefix="/api/corpus", tags=["corpus"])
CONFLICT: dict[int | str, dict[str, Any]] = {
    409: {"description": "The name is taken, a limit is reached, or it is built in"}
}
MARKDOWN = {"requestBody": {"required": True, "content": {"text/markdown": {"schema": {"type": "string"}}}}}
EXISTING: dict[int | str, dict[str, Any]] = {200: {"description": "The corpus has this text", "model": Document}}
Page = Annotated[Slice, slice_dependency(default=100, maximum=1000)]
Question = Annotated[str, Query(max_length=10_000, description="Any text; no character has a special meaning")]
Limit = Annotated[int, Query(ge=1, le=100)]


async def _refreshed(person: AsUser, control: Control) -> Person:
    await corpus_builtin.refresh(control.database, person.teams, control.clock())
    return person


#: A person whose built-in corpora are up to date.
AsReader = Annotated[Person, Depends(_refreshed)]


@router.get("")
async def list_corpora(person: AsReader, control: Control, page: Page) -> list[Corpus] | Envelope[Corpus]:
    """List corpora, oldest first."""
    rows = await control.database.read(lambda tx: corpus_store.of_teams(tx, person.teams))
    shown = rows[page.offset : page.offset + page.limit]
    return page.of(await control.database.read(lambda tx: [corpus.to_response(tx, row) for row in shown]), len(rows))


@router.post("", responses=CONFLICT, dependencies=[INVALID_IS_400])
async def create_corpus(body: CorpusRequest, person: AsReader, control: Control) -> Corpus:
    """Create a corpus, which accepts documents immediately. Needs the role operator."""
    now = control.clock()
    created = await control.database.write(lambda tx: corpus.to_response(tx, corpus.create(tx, person, body, now)))
    return replace(created, status="creating")


@router.get("/tables")
async def list_corpus_tables(person: AsReader, control: Control) -> list[str]:
    """List the versioned names of the corpora's parts of the search index."""
    rows = await control.database.read(lambda tx: corpus_store.of_teams(tx, person.teams))
    return sorted({corpus.table_name(row) for row in rows})


@router.get("/search")
async def search_corpora(q: Question, person: AsReader, control: Control, limit: Limit = 10) -> list[Hit]:
    """Search all corpora; passages with all words come first."""
    return await control.database.read(lambda tx: corpus.search(tx, person.teams, q, limit=limit))


@router.get("/{corpus_id}")
async def get_corpus(corpus_id: str, person: AsReader, control: Control) -> Corpus:
    """Show a corpus, by id or name."""
    return await control.database.read(lambda tx: corpus.to_response(tx, corpus.visible(tx, person, corpus_id)))


@router.put("/{corpus_id}", responses=CONFLICT, dependencies=[INVALID_IS_400])
async def change_corpus(corpus_id: str, body: CorpusRequest, person: AsReader, control: Control) -> Corpus:
    """Change name, description or metadata. Needs the role operator."""
    now = control.clock()
    return await control.database.write(
        lambda tx: corpus.to_response(tx, corpus.change(tx, person, corpus_id, body, now))
    )


@router.delete("/{corpus_id}", responses=CONFLICT)
async def delete_corpus(corpus_id: str, person: AsReader, control: Control) -> Corpus:
    """Delete a corpus with its documents. Needs the role operator."""
    return await control.database.write(lambda tx: corpus.remove(tx, person, corpus_id, control.clock()))


@router.get("/{corpus_id}/search")
async def search_corpus(
    corpus_id: str, q: Question, person: AsReader, control: Control, limit: Limit = 10
) -> list[Hit]:
    """Search one corpus; passages with all words come first."""
    return await control.database.read(
        lambda tx: corpus.search(tx, person.teams, q, name=corpus.visible(tx, person, corpus_id).id, limit=limit)
    )


@router.post("/{corpus_id}/documents", status_code=201, responses=EXISTING | CONFLICT, openapi_extra=MARKDOWN)
async def add_document(
    corpus_id: str, request: Request, response: Response, person: AsReader, control: Control
) -> Document:
    """Add the body, Markdown or plain text of at most 1 MiB, as a document. Needs the role operator."""
    person.teams_for("operator", "patch")
    if request.headers.get("content-type", "").startswith("multipart/"):
        raise DataUnreadable("Send the file itself as the body, not a form; with curl use --data-binary @FILE.")
    parsed = await compute(person.id, partial(corpus.read_upload, await request.body()))
    row, new = await control.database.write(
        lambda tx: corpus.add_document(tx, person, corpus_id, parsed, control.clock())
    )
    response.status_code = 201 if new else 200
    return corpus.to_document(row)


@router.get("/{corpus_id}/documents")
async def list_documents(
    corpus_id: str, person: AsReader, control: Control, page: Page
) -> list[Document] | Envelope[Document]:
    """List documents without their text, oldest first."""
    found, total = await control.database.read(
        lambda tx: corpus_store.page(tx, corpus.visible(tx, person, corpus_id).id, page.limit, page.offset)
    )
    return page.of([corpus.to_document(row) for row in found], total)


@router.get("/{corpus_id}/documents/{document_id}")
async def get_document(corpus_id: str, document_id: str, person: AsReader, control: Control) -> Document:
    """Show a document with its text."""
    row = await control.database.read(lambda tx: corpus.document(tx, person, corpus_id, document_id))
    return corpus.to_document(row, content=True)


@router.delete("/{corpus_id}/documents/{document_id}", responses=CONFLICT)
async def delete_document(corpus_id: str, document_id: str, person: AsReader, control: Control) -> Document:
    """Delete an uploaded document. Needs the role operator."""
    now = control.clock()
    row = await control.database.write(lambda tx: corpus.remove_document(tx, person, corpus_id, document_id, now))
    return corpus.to_document(row)
