"""Corpora with their documents, and references."""

from sqlalchemy import JSON, Column, ForeignKey, Integer, String, Table, Text, UniqueConstraint

from nanny_ops.control.db.columns import Id, Instant, Sequence, metadata, team

#: Prefix of the full-text index and its parts, which differ between the databases and are declared in the migration.
SEARCH_INDEX = "corpus_search"

#: ``digest`` is that of the shipped documents of a built-in corpus.
corpora = Table(
    "corpora",
    metadata,
    Column("id", Id, primary_key=True),
    team(),
    Column("name", Text, nullable=False),
    Column("slug", String(64), nullable=False),
    Column("description", Text, nullable=False),
    Column("details", JSON, nullable=False),
    Column("created_at", Instant, nullable=False),
    Column("version", Integer, nullable=False),
    Column("digest", String(64), nullable=False),
    UniqueConstraint("team_id", "slug"),
)

#: ``source`` is upload, shipped or investigation; ``operation_id`` is that investigation.
corpus_documents = Table(
    "corpus_documents",
    metadata,
    Column("id", Id, primary_key=True),
    Column("corpus_id", Id, ForeignKey("corpora.id", ondelete="CASCADE"), nullable=False),
    Column("title", Text, nullable=False),
    Column("source", String(16), nullable=False),
    Column("sha256", String(64), nullable=False),
    Column("chunks", Integer, nullable=False),
    Column("created_at", Instant, nullable=False),
    Column("operation_id", Id, ForeignKey("operations.id"), index=True),
    Column("content", Text, nullable=False),
    UniqueConstraint("corpus_id", "sha256"),
)

#: The index covers the ``_words`` columns, so that both databases split a text at the same places.
corpus_chunks = Table(
    "corpus_chunks",
    metadata,
    Column("id", Sequence, primary_key=True),
    Column("corpus_id", Id, ForeignKey("corpora.id", ondelete="CASCADE"), nullable=False, index=True),
    Column("document_id", Id, ForeignKey("corpus_documents.id", ondelete="CASCADE"), nullable=False, index=True),
    Column("heading", Text, nullable=False),
    Column("text", Text, nullable=False),
    Column("heading_words", Text, nullable=False),
    Column("text_words", Text, nullable=False),
)

saved_references = Table(
    "saved_references",
    metadata,
    Column("id", Sequence, primary_key=True),
    team(),
    Column("name", String(64), nullable=False),
    Column("title", Text, nullable=False),
    Column("type", String(64), nullable=False),
    Column("url", Text, nullable=False),
    Column("description", Text, nullable=False),
    UniqueConstraint("team_id", "name"),
    sqlite_autoincrement=True,
)
