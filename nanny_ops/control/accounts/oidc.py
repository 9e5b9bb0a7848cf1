"""OpenID Connect client: the authorization code flow with state, nonce and PKCE.

The provider's metadata and keys are read at each sign-in, so that a key rotation needs no restart. Authlib is
loaded at the first one, since most installations have no provider.
"""

import secrets
import ssl
from base64 import b64encode
from dataclasses import dataclass, field
from datetime import datetime
from pathlib import Path
from typing import Any
from urllib.parse import quote, urlsplit

import msgspec
from joserfc import jwt
from joserfc.errors import JoseError
from joserfc.jwk import KeySet
from joserfc.jws import JWSRegistry

from nanny_ops.control.accounts.identity import Identity
from nanny_ops.control.settings import Settings, is_loopback, origin_of
from nanny_ops.control.support import remote_json
from nanny_ops.errors import InvalidGrant, Misconfigured, ServiceFailed
from nanny_ops.protocol.text import text_file

NAME = "The identity provider"
#: Public-key algorithms only: with "none" or a shared key, others could make an ID token.
ALGORITHMS = [family + bits for family in ("RS", "PS", "ES") for bits in ("256", "384", "512")] + ["EdDSA", "Ed25519"]
#: Seconds that the provider's clock may differ.
LEEWAY = 120


class Provider(msgspec.Struct):
    """The metadata of a provider."""

    issuer: str
    authorization_endpoint: str
    token_endpoint: str
    jwks_uri: str
    userinfo_endpoint: str = ""
    token_endpoint_auth_methods_supported: tuple[str, ...] = ("client_secret_basic",)


@dataclass(frozen=True)
class Attempt:
    """One sign-in, kept in a cookie while the browser is at the provider; ``target`` is where it goes afterwards."""

    redirect_uri: str
    target: str
    state: str = field(default_factory=secrets.token_urlsafe)
    nonce: str = field(default_factory=secrets.token_urlsafe)
    verifier: str = field(default_factory=secrets.token_urlsafe, repr=False)


async def discover(settings: Settings, seconds: float = remote_json.TIMEOUT) -> Provider:
    """Read the provider's metadata. Raises Misconfigured, ServiceFailed, ServiceTimeout."""
    issuer = settings.oidc_issuer.rstrip("/")
    if not (settings.oidc_client_id and issuer):
        raise Misconfigured("Single sign-on is off: set oidc_issuer and oidc_client_id, or POST e-mail and password.")
    _require_tls(issuer)
    found = await _ask(settings, f"{issuer}/.well-known/openid-configuration", seconds=seconds)
    try:
        provider = msgspec.convert(found, Provider)
    except msgspec.ValidationError as error:
        raise ServiceFailed(f"{NAME} has invalid metadata: {error}.") from None
    if provider.issuer.rstrip("/") != issuer:
        raise Misconfigured(f"{NAME} calls itself {provider.issuer[:200]}; oidc_issuer must be the same.")
    _require_tls(provider.authorization_endpoint, provider.token_endpoint, provider.jwks_uri)
    return provider


async def authorization_url(settings: Settings, attempt: Attempt) -> str:
    """Return the URL of the provider's sign-in page. Raises what :func:`discover` raises."""
    from authlib.oauth2.rfc6749.parameters import prepare_grant_uri
    from authlib.oauth2.rfc7636 import create_s256_code_challenge

    return prepare_grant_uri(
        (await discover(settings)).authorization_endpoint,
        settings.oidc_client_id,
        "code",
        redirect_uri=attempt.redirect_uri,
        scope="openid email profile",
        state=attempt.state,
        nonce=attempt.nonce,
        code_challenge=create_s256_code_challenge(attempt.verifier),
        code_challenge_method="S256",
    )


async def identify(settings: Settings, attempt: Attempt, code: str, now: datetime) -> Identity:
    """Exchange an authorization code for the identity. Raises InvalidGrant, and what :func:`discover` raises."""
    provider = await discover(settings)
    tokens = await _exchange(settings, provider, attempt, code)
    keys = await _ask(settings, provider.jwks_uri)
    claims = verify(tokens, keys, provider.issuer, settings.oidc_client_id, attempt.nonce, now)
    subject, hosted_domain = claims["sub"], claims.get("hd")
    is_complete = "email" in claims and ("email_verified" in claims or settings.oidc_trust_email)
    if not is_complete and provider.userinfo_endpoint:  # some providers keep the ID token minimal
        _require_tls(provider.userinfo_endpoint)
        headers = {"Authorization": f"Bearer {tokens.get('access_token')}"}
        claims = await _ask(settings, provider.userinfo_endpoint, headers=headers)
        if claims.get("sub") != subject:
            raise ServiceFailed(f"{NAME} sent the profile of another user.")
    verified = claims.get("email_verified") in (True, "true")
    email, name = str(claims.get("email") or ""), str(claims.get("name") or "")
    return Identity(provider.issuer, str(subject), email, verified, name, str(hosted_domain or ""))


def verify(tokens: dict[str, Any], keys: Any, issuer: str, client_id: str, nonce: str, now: datetime) -> dict[str, Any]:
    """Check signature, issuer, audience, age and nonce of the ID token; return its claims. Raises ServiceFailed."""
    from authlib.oidc.core import CodeIDToken

    expected = {"nonce": nonce, "client_id": client_id, "access_token": tokens.get("access_token")}
    try:
        registry = JWSRegistry(algorithms=ALGORITHMS, strict_check_header=False)
        token = jwt.decode(tokens["id_token"], KeySet.import_key_set(keys), registry=registry)
        claims = CodeIDToken(token.claims, token.header, {"iss": {"value": issuer}}, expected)
        claims.validate(int(now.timestamp()), LEEWAY)
    except (JoseError, KeyError, TypeError, ValueError) as error:
        raise ServiceFailed(f"{NAME} sent an invalid ID token: {str(error)[:200]}.") from None
    return dict(claims)


async def _exchange(settings: Settings, provider: Provider, attempt: Attempt, code: str) -> dict[str, Any]:
    client, secret = settings.oidc_client_id, settings.oidc_client_secret.get_secret_value()
    form = {
        "grant_type": "authorization_code",
        "code": code,
        "redirect_uri": attempt.redirect_uri,
        "code_verifier": attempt.verifier,
    }
    headers = {"Accept": "application/json"}
    if secret and "client_secret_basic" in provider.token_endpoint_auth_methods_supported:
        pair = f"{quote(client, safe='')}:{quote(secret, safe='')}"
        headers["Authorization"] = f"Basic {b64encode(pair.encode()).decode()}"
    else:
        form |= {"client_id": client} | ({"client_secret": secret} if secret else {})
    try:
        return await _ask(settings, provider.token_endpoint, headers=headers, form=form)
    except ServiceFailed as error:
        if error.details.get("error") in {"invalid_client", "unauthorized_client"}:
            raise Misconfigured(f"{NAME} refuses this client; check oidc_client_id and oidc_client_secret.") from None
        if error.details.get("error") in {"invalid_grant", "invalid_request"}:
            raise InvalidGrant("The authorization code is invalid or used; sign in again.") from None
        raise


async def _ask(settings: Settings, url: str, **options: Any) -> dict[str, Any]:
    trust = _trust(settings.oidc_ca_file) if settings.oidc_ca_file else None
    hint = "If its CA is private, name the CA's certificate in oidc_ca_file."
    return await remote_json.request(NAME, url, trust=trust, trust_hint=hint, **options)


def _trust(file: Path) -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN  # a server's own certificate may be the anchor
    try:
        context.load_verify_locations(cadata=text_file.pem(file.read_bytes()).decode("ascii", "ignore"))
    except (ssl.SSLError, ValueError) as error:
        raise Misconfigured(f"oidc_ca_file has no certificate in PEM: {error}.") from None
    except OSError as error:
        raise Misconfigured(f"oidc_ca_file cannot be read: {error.strerror}.") from None
    return context


def _require_tls(*urls: str) -> None:
    for url in urls:
        origin = urlsplit(origin_of(url))
        if origin.scheme != "https" and not is_loopback(origin.hostname or ""):
            raise Misconfigured(f"{NAME} must use https, but has the URL {url[:200]}.")
