"""An OpenID Connect provider on loopback: authlib's authorization server, which checks client, code, nonce and PKCE."""

import threading
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any

import flask
from authlib.integrations.flask_oauth2 import AuthorizationServer
from authlib.integrations.sqla_oauth2 import OAuth2AuthorizationCodeMixin, OAuth2ClientMixin
from authlib.oauth2.rfc6749 import AuthorizationCodeGrant
from authlib.oauth2.rfc7636 import CodeChallenge
from authlib.oidc.core import OpenIDCode, UserInfo
from joserfc.jwk import KeySet, RSAKey
from sqlalchemy import Column, Integer
from sqlalchemy.orm import declarative_base
from werkzeug.serving import make_server

CLIENT_ID, CLIENT_SECRET = "nanny-ops", "a secret: 100%"
#: authlib's models need it; nothing is stored.
Base = declarative_base()


class Client(Base, OAuth2ClientMixin):
    __tablename__ = "clients"
    id = Column(Integer, primary_key=True)


class Code(Base, OAuth2AuthorizationCodeMixin):
    __tablename__ = "codes"
    id = Column(Integer, primary_key=True)


@dataclass
class User:
    email: str
    verified: bool
    hosted_domain: str = ""

    def get_user_id(self) -> str:
        return f"id-{self.email}"


class Server(AuthorizationServer):
    def resolve_jwks(self) -> KeySet:
        return KeySet([flask.current_app.config["KEY"]])


class Grant(AuthorizationCodeGrant):
    def save_authorization_code(self, code: str, request: Any) -> None:
        names = ("client_id", "redirect_uri", "scope", "nonce", "code_challenge", "code_challenge_method")
        self.server.codes[code] = Code(code=code, **{name: request.payload.data[name] for name in names})
        self.server.codes[code].user = request.user

    def query_authorization_code(self, code: str, _client: Client) -> Code | None:
        return self.server.codes.get(code)

    def delete_authorization_code(self, code: Code) -> None:
        del self.server.codes[code.code]

    def authenticate_user(self, code: Code) -> User:
        return code.user


class IdTokens(OpenIDCode):
    def exists_nonce(self, *_: Any) -> bool:
        return False

    def get_client_claims(self, _client: Client) -> dict[str, str]:
        return {"iss": flask.request.host_url}

    def generate_user_info(self, user: User, _scope: str, **_: Any) -> UserInfo:
        claims = {"email": user.email, "email_verified": user.verified, "hd": user.hosted_domain}
        return UserInfo(sub=user.get_user_id(), **{name: value for name, value in claims.items() if value != ""})


def make_app(redirect_uris: list[str]) -> flask.Flask:
    app, client = flask.Flask(__name__), Client(client_id=CLIENT_ID, client_secret=CLIENT_SECRET)
    client.set_client_metadata(
        {
            "redirect_uris": redirect_uris,
            "scope": "openid email profile",
            "response_types": ["code"],
            "grant_types": ["authorization_code"],
        }
    )
    key = app.config["KEY"] = RSAKey.generate_key(2048, auto_kid=True)
    server = Server(app, query_client={CLIENT_ID: client}.get, save_token=lambda *_: None)
    server.codes = {}
    server.register_grant(Grant, [IdTokens(require_nonce=True), CodeChallenge()])

    @app.get("/.well-known/openid-configuration")
    def metadata() -> dict[str, str]:
        paths = {"issuer": "", "authorization_endpoint": "authorize", "token_endpoint": "token", "jwks_uri": "keys"}
        return {name: flask.request.host_url + path for name, path in paths.items()}

    @app.route("/authorize", methods=["GET", "POST"])
    def authorize() -> Any:
        grant, form = server.get_consent_grant(), flask.request.form
        if not form:
            return '<form method="post"><input name="address"></form>'
        user = None if "deny" in form else User(form["address"], "unverified" not in form, form.get("hd", ""))
        return server.create_authorization_response(grant_user=user, grant=grant)

    app.add_url_rule("/token", "token", server.create_token_response, methods=["POST"])
    app.add_url_rule("/keys", "keys", lambda: {"keys": [key.as_dict(private=False)]})
    return app


@contextmanager
def serve_provider(redirect_uris: list[str], tls: tuple[str, str] | None = None) -> Iterator[str]:
    """Yield the issuer's URL; for a browser, localhost is another site than 127.0.0.1. ``tls``: certificate and key."""
    with make_server("127.0.0.1", 0, make_app(redirect_uris), threaded=True, ssl_context=tls) as server:
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        try:
            yield f"{'https' if tls else 'http'}://localhost:{server.server_port}"
        finally:
            server.shutdown()
