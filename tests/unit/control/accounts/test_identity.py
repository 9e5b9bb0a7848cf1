"""Which account an identity gets."""

from datetime import datetime
from typing import Any

from nanny_ops.control.accounts import identity as account_identity
from nanny_ops.control.accounts import users
from nanny_ops.control.accounts.identity import Identity
from nanny_ops.control.accounts.store import user_store
from nanny_ops.control.admin import account
from nanny_ops.control.db.database import Database
from nanny_ops.control.settings import Settings


def sign_in(
    database: Database, now: datetime, subject: str, email: str, *, verified: bool = True, **settings: Any
) -> str:
    found = database.write_now(
        lambda tx: account_identity.sign_in(tx, Settings(**settings), Identity("issuer", subject, email, verified), now)
    )
    return found if isinstance(found, str) else found.email


def test_an_account_belongs_to_the_first_subject_with_its_verified_address(database: Database, now: datetime) -> None:
    user = database.write_now(lambda tx: users.add(tx, "k@example.com", "operator", "!", now))
    assert sign_in(database, now, "1", user.email, verified=False) == "unverified_email"
    assert sign_in(database, now, "1", "\u212a@example.com") == "no_account"
    assert sign_in(database, now, "1", "K@example.com", verified=False, oidc_trust_email=True) == user.email
    assert sign_in(database, now, "2", user.email) == "no_account"
    assert sign_in(database, now, "1", "renamed@example.com") == user.email
    database.write_now(lambda tx: user_store.change(tx, user.id, disabled=True))
    assert sign_in(database, now, "1", user.email) == "no_account"
    database.write_now(lambda tx: account.remove(tx, account.local(tx), user.id, now))
    assert sign_in(database, now, "1", user.email, oidc_signup_domains="example.com") == user.email


def test_only_listed_domains_sign_up(database: Database, now: datetime) -> None:
    for email in ("a@sub.example.com", "a@example.com@example.org", "example.com"):
        assert sign_in(database, now, "1", email, oidc_signup_domains="example.com,") == "no_account"
