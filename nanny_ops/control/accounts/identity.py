"""Sign-in without a password: which account an identity of the OpenID Connect provider belongs to."""

from dataclasses import dataclass
from datetime import datetime
from typing import Literal

from nanny_ops.control.accounts import audit, users
from nanny_ops.control.accounts.store import identity_store, user_store
from nanny_ops.control.db.database import Tx
from nanny_ops.control.settings import Settings
from nanny_ops.errors import Forbidden

#: Stored instead of a hash; no password matches it.
NO_HASH = "!"
#: The account of clients without a token, if ``anonymous_chat`` is on.
ANONYMOUS = "anonymous@localhost"
#: Anybody can make a Google account with any address; only the claim ``hd`` says that its domain manages it.
GOOGLE, GOOGLE_MAIL = "https://accounts.google.com", frozenset({"gmail.com", "googlemail.com"})
Refusal = Literal["no_email", "unverified_email", "unmanaged_account", "no_account"]


@dataclass(frozen=True)
class Identity:
    """What a provider says about a user; only ``issuer`` and ``subject`` never change."""

    issuer: str
    subject: str
    email: str
    email_verified: bool
    name: str = ""
    #: Google's ``hd``: the domain of the organization that manages the account.
    hosted_domain: str = ""


def sign_in(tx: Tx, settings: Settings, identity: Identity, now: datetime) -> user_store.User | Refusal:
    """Return an identity's account, or why it has none; both are audited.

    The e-mail address counts only at the first sign-in, so whoever gets that address later does not get the account.
    """
    found = user_store.get(tx, identity_store.user_of(tx, identity.issuer, identity.subject)) or _link(
        tx, settings, identity, now
    )
    if isinstance(found, user_store.User) and not found.disabled:
        audit.note_sign_in(tx, found, now, method="oidc")
        return found
    reason: Refusal = "no_account" if isinstance(found, user_store.User) else found
    audit.note(tx, "login_failed", "", now, email=identity.email[:255], method="oidc", reason=reason)
    return reason


def sign_in_developer(tx: Tx, email: str, now: datetime) -> user_store.User:
    """Return the account of an address, created as an operator if there is none. Raises ValidationFailed, Forbidden."""
    user = user_store.by_email(tx, email.strip()) or users.add(tx, email, "operator", NO_HASH, now)
    if user.disabled:
        raise Forbidden("This account is disabled.")
    audit.note_sign_in(tx, user, now, method="development")
    return user


def anonymous(tx: Tx, now: datetime) -> user_store.User:
    """Return the account of local clients without a token, created as a viewer if there is none."""
    return user_store.by_email(tx, ANONYMOUS) or users.add(tx, ANONYMOUS, "viewer", NO_HASH, now)


def _link(tx: Tx, settings: Settings, identity: Identity, now: datetime) -> user_store.User | Refusal:
    email = identity.email
    if not email:
        return "no_email"
    if not (identity.email_verified or settings.oidc_trust_email):
        return "unverified_email"
    if email.lower().isascii() and not email.isascii():  # the Kelvin sign would match the k of another address
        return "no_account"
    user = user_store.by_email(tx, email)
    domains = {domain.strip().removeprefix("@") for domain in settings.oidc_signup_domains.lower().split(",")} - {""}
    if user is None and (domain := email.lower().partition("@")[2]) in domains:
        is_managed = domain in GOOGLE_MAIL or identity.hosted_domain.lower() in domains
        if identity.issuer.rstrip("/") == GOOGLE and not is_managed:
            return "unmanaged_account"
        user = users.add(tx, email, "viewer", NO_HASH, now, name="".join(filter(str.isprintable, identity.name))[:255])
    if user is None or user.disabled or not identity_store.link(tx, user.id, identity.issuer, identity.subject):
        return "no_account"
    audit.note(tx, "user.link", user.id, now, email=user.email, issuer=identity.issuer)
    return user
