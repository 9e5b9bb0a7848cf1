"""ID tokens that must not sign anybody in."""

import asyncio
from datetime import datetime
from typing import Any
from unittest.mock import AsyncMock

import pytest
from joserfc import jwt
from joserfc.jwk import ECKey, OctKey

from nanny_ops.control.accounts import oidc
from nanny_ops.control.settings import Settings
from nanny_ops.control.support import remote_json
from nanny_ops.errors import Misconfigured, ServiceFailed

ISSUER, KEY = "https://id.example.com", ECKey.generate_key()
KEYS = {"keys": [KEY.as_dict(private=False)]}
METADATA = dict.fromkeys(
    ("issuer", "authorization_endpoint", "token_endpoint", "jwks_uri", "userinfo_endpoint"), ISSUER
)


def tokens(now: datetime, key: Any = KEY, algorithm: str = "ES256", **changes: Any) -> dict[str, str]:
    at = int(now.timestamp())
    claims = {"iss": ISSUER, "sub": "1", "aud": "nanny", "nonce": "n", "iat": at, "exp": at + 60} | changes
    return {"id_token": jwt.encode({"alg": algorithm}, claims, key), "access_token": "a"}


def identify(monkeypatch: pytest.MonkeyPatch, now: datetime, *answers: dict[str, Any]) -> Any:
    monkeypatch.setattr(remote_json, "request", AsyncMock(side_effect=answers))
    settings = Settings(oidc_issuer=ISSUER, oidc_client_id="nanny")
    return asyncio.run(oidc.identify(settings, oidc.Attempt("", "", nonce="n"), "code", now))


@pytest.mark.parametrize(
    "changes",
    [
        {"iss": "https://example.org"},
        {"iss": ""},
        {"aud": "other"},
        {"nonce": "old"},
        {"exp": 1},
        {"key": ECKey.generate_key()},
        {"key": OctKey.generate_key(), "algorithm": "HS256"},
    ],
)
def test_an_invalid_id_token_is_refused(now: datetime, changes: dict[str, Any]) -> None:
    assert oidc.verify(tokens(now), KEYS, ISSUER, "nanny", "n", now)["sub"] == "1"
    with pytest.raises(ServiceFailed, match="invalid ID token"):
        oidc.verify(tokens(now, **changes), KEYS, ISSUER, "nanny", "n", now)


def test_a_missing_address_comes_from_the_same_users_profile(monkeypatch: pytest.MonkeyPatch, now: datetime) -> None:
    found = identify(
        monkeypatch, now, METADATA, tokens(now), KEYS, {"sub": "1", "email": "a@example.com", "email_verified": "false"}
    )
    assert (found.email, found.email_verified) == ("a@example.com", False)
    with pytest.raises(ServiceFailed, match="another user"):
        identify(monkeypatch, now, METADATA, tokens(now), KEYS, {"sub": "2"})


@pytest.mark.parametrize("changes", [{"issuer": "https://example.org"}, {"token_endpoint": "http://id.example.com"}])
def test_metadata_must_have_the_issuer_and_tls(
    monkeypatch: pytest.MonkeyPatch, now: datetime, changes: dict[str, str]
) -> None:
    with pytest.raises(Misconfigured):
        identify(monkeypatch, now, METADATA | changes)


def test_a_missing_verification_comes_from_the_profile(monkeypatch: pytest.MonkeyPatch, now: datetime) -> None:
    profile = {"sub": "1", "email": "a@example.com", "email_verified": True}
    assert identify(monkeypatch, now, METADATA, tokens(now, email="a@example.com"), KEYS, profile).email_verified
