"""Corpora with their full-text index, references, and the model cache."""

import sqlalchemy as sa
from alembic import op

revision = "0032"
down_revision = "0031"
branch_labels = None
depends_on = None

SEARCH_INDEX = {
    "sqlite": (
        """CREATE VIRTUAL TABLE corpus_search USING fts5(
            heading_words, text_words, content=corpus_chunks, content_rowid=id, tokenize='porter unicode61')""",
        """CREATE TRIGGER corpus_search_insert AFTER INSERT ON corpus_chunks BEGIN
            INSERT INTO corpus_search(rowid, heading_words, text_words)
            VALUES (new.id, new.heading_words, new.text_words); END""",
        """CREATE TRIGGER corpus_search_delete AFTER DELETE ON corpus_chunks BEGIN
            INSERT INTO corpus_search(corpus_search, rowid, heading_words, text_words)
            VALUES ('delete', old.id, old.heading_words, old.text_words); END""",
    ),
    "postgresql": (
        """ALTER TABLE corpus_chunks ADD COLUMN corpus_search tsvector GENERATED ALWAYS AS (
            setweight(to_tsvector('english', heading_words), 'A') || setweight(to_tsvector('english', text_words), 'B')
        ) STORED""",
        "CREATE INDEX corpus_search_index ON corpus_chunks USING gin (corpus_search)",
    ),
}


def upgrade() -> None:
    _corpora()
    for statement in SEARCH_INDEX[op.get_bind().dialect.name]:
        op.execute(statement)
    _references()
    _cache()


def _corpora() -> None:
    op.create_table(
        "corpora",
        sa.Column("id", sa.String(length=64), nullable=False),
        sa.Column("team_id", sa.String(length=64), nullable=False),
        sa.Column("name", sa.Text(), nullable=False),
        sa.Column("slug", sa.String(length=64), nullable=False),
        sa.Column("description", sa.Text(), nullable=False),
        sa.Column("details", sa.JSON(), nullable=False),
        sa.Column("created_at", sa.BigInteger(), nullable=False),
        sa.Column("version", sa.Integer(), nullable=False),
        sa.Column("digest", sa.String(length=64), nullable=False),
        sa.ForeignKeyConstraint(["team_id"], ["teams.id"], name=op.f("fk_corpora_team_id")),
        sa.PrimaryKeyConstraint("id", name=op.f("pk_corpora")),
        sa.UniqueConstraint("team_id", "slug", name=op.f("uq_corpora_team_id_slug")),
    )
    op.create_table(
        "corpus_documents",
        sa.Column("id", sa.String(length=64), nullable=False),
        sa.Column("corpus_id", sa.String(length=64), nullable=False),
        sa.Column("title", sa.Text(), nullable=False),
        sa.Column("source", sa.String(length=16), nullable=False),
        sa.Column("sha256", sa.String(length=64), nullable=False),
        sa.Column("chunks", sa.Integer(), nullable=False),
        sa.Column("created_at", sa.BigInteger(), nullable=False),
        sa.Column("operation_id", sa.String(length=64), nullable=True),
        sa.Column("content", sa.Text(), nullable=False),
        sa.ForeignKeyConstraint(
            ["corpus_id"], ["corpora.id"], name=op.f("fk_corpus_documents_corpus_id"), ondelete="CASCADE"
        ),
        sa.ForeignKeyConstraint(["operation_id"], ["operations.id"], name=op.f("fk_corpus_documents_operation_id")),
        sa.PrimaryKeyConstraint("id", name=op.f("pk_corpus_documents")),
        sa.UniqueConstraint("corpus_id", "sha256", name=op.f("uq_corpus_documents_corpus_id_sha256")),
    )
    op.create_index(op.f("ix_corpus_documents_operation_id"), "corpus_documents", ["operation_id"])
    op.create_table(
        "corpus_chunks",
        sa.Column("id", sa.BigInteger().with_variant(sa.Integer(), "sqlite"), nullable=False),
        sa.Column("corpus_id", sa.String(length=64), nullable=False),
        sa.Column("document_id", sa.String(length=64), nullable=False),
        sa.Column("heading", sa.Text(), nullable=False),
        sa.Column("text", sa.Text(), nullable=False),
        sa.Column("heading_words", sa.Text(), nullable=False),
        sa.Column("text_words", sa.Text(), nullable=False),
        sa.ForeignKeyConstraint(
            ["corpus_id"], ["corpora.id"], name=op.f("fk_corpus_chunks_corpus_id"), ondelete="CASCADE"
        ),
        sa.ForeignKeyConstraint(
            ["document_id"], ["corpus_documents.id"], name=op.f("fk_corpus_chunks_document_id"), ondelete="CASCADE"
        ),
        sa.PrimaryKeyConstraint("id", name=op.f("pk_corpus_chunks")),
    )
    op.create_index(op.f("ix_corpus_chunks_corpus_id"), "corpus_chunks", ["corpus_id"])
    op.create_index(op.f("ix_corpus_chunks_document_id"), "corpus_chunks", ["document_id"])


def _references() -> None:
    op.create_table(
        "saved_references",
        sa.Column("id", sa.BigInteger().with_variant(sa.Integer(), "sqlite"), nullable=False),
        sa.Column("team_id", sa.String(length=64), nullable=False),
        sa.Column("name", sa.String(length=64), nullable=False),
        sa.Column("title", sa.Text(), nullable=False),
        sa.Column("type", sa.String(length=64), nullable=False),
        sa.Column("url", sa.Text(), nullable=False),
        sa.Column("description", sa.Text(), nullable=False),
        sa.ForeignKeyConstraint(["team_id"], ["teams.id"], name=op.f("fk_saved_references_team_id")),
        sa.PrimaryKeyConstraint("id", name=op.f("pk_saved_references")),
        sa.UniqueConstraint("team_id", "name", name=op.f("uq_saved_references_team_id_name")),
        sqlite_autoincrement=True,
    )


def _cache() -> None:
    op.create_table(
        "llm_cache",
        sa.Column("key", sa.String(length=64), nullable=False),
        sa.Column("team_id", sa.String(length=64), nullable=False),
        sa.Column("config", sa.String(length=32), nullable=False),
        sa.Column("expires_at", sa.BigInteger(), nullable=False),
        sa.Column("answer", sa.JSON(none_as_null=True), nullable=True),
        sa.ForeignKeyConstraint(["team_id"], ["teams.id"], name=op.f("fk_llm_cache_team_id")),
        sa.PrimaryKeyConstraint("key", name=op.f("pk_llm_cache")),
    )
    op.create_index(op.f("ix_llm_cache_expires_at"), "llm_cache", ["expires_at"])
    op.create_table(
        "llm_cache_counts",
        sa.Column("team_id", sa.String(length=64), nullable=False),
        sa.Column("config", sa.String(length=32), nullable=False),
        sa.Column("hits", sa.BigInteger(), nullable=False),
        sa.Column("misses", sa.BigInteger(), nullable=False),
        sa.ForeignKeyConstraint(["team_id"], ["teams.id"], name=op.f("fk_llm_cache_counts_team_id")),
        sa.PrimaryKeyConstraint("team_id", "config", name=op.f("pk_llm_cache_counts")),
    )
    op.create_table(
        "llm_cache_options",
        sa.Column("team_id", sa.String(length=64), nullable=False),
        sa.Column("enabled", sa.Boolean(), nullable=False),
        sa.Column("ttl", sa.Integer(), nullable=False),
        sa.ForeignKeyConstraint(["team_id"], ["teams.id"], name=op.f("fk_llm_cache_options_team_id")),
        sa.PrimaryKeyConstraint("team_id", name=op.f("pk_llm_cache_options")),
    )


def downgrade() -> None:
    op.drop_table("llm_cache_options")
    op.drop_table("llm_cache_counts")
    op.drop_table("llm_cache")
    op.drop_table("saved_references")
    op.drop_table("corpus_chunks")
    op.drop_table("corpus_documents")
    op.drop_table("corpora")
    op.execute("DROP TABLE IF EXISTS corpus_search")
