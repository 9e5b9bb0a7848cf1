"""Links between accounts and identities of OpenID Connect providers."""

from sqlalchemy import select

from nanny_ops.control.db.columns import upsert
from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.account import identities


def user_of(tx: Tx, issuer: str, subject: str) -> str:
    """Return the id of an identity's account, or an empty text."""
    query = select(identities.c.user_id).where(identities.c.issuer == issuer, identities.c.subject == subject)
    return tx.connection.execute(query).scalar() or ""


def link(tx: Tx, user_id: str, issuer: str, subject: str) -> bool:
    """Link an identity to an account; return False if the account has another identity of this issuer."""
    statement = upsert(identities, tx.connection.dialect.name)
    tx.connection.execute(statement.values(issuer=issuer, subject=subject, user_id=user_id).on_conflict_do_nothing())
    return user_of(tx, issuer, subject) == user_id
