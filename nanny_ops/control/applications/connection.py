"""Requests to a registry without a login: its address, its redirects, and its anonymous tokens.

Guests choose the names. So a registry is asked only by HTTPS at a public address, unless the settings list it.
"""

import re
from dataclasses import dataclass, field, replace
from http import HTTPStatus
from typing import Self

import httpx
import msgspec

from nanny_ops.control.settings import Settings
from nanny_ops.control.support import outbound
from nanny_ops.errors import ServiceFailed, ServiceTimeout, ValidationFailed
from nanny_ops.protocol.image_name import DEFAULT_REGISTRY

TOKEN_CAP = 64 * 1024
#: Maximum number of requests to the registry for one answer, with its redirects and challenges.
MAX_STEPS = 8
#: An item of the header WWW-Authenticate: a parameter with or without quotes, or the scheme of the next challenge.
_ITEM = re.compile(r'([\w-]+)(?:\s*=\s*(?:"((?:[^"\\]|\\.)*)"|([^\s,]*)))?')


class _Token(msgspec.Struct):
    token: str = ""
    access_token: str = ""


@dataclass(frozen=True)
class Connection:
    """The way to one repository of a registry."""

    base: str
    path: str
    network: outbound.Network
    #: By the origin that has asked for it; no other gets it.
    _tokens: dict[str, str] = field(default_factory=dict)

    @classmethod
    def to(cls, registry: str, path: str, settings: Settings, network: outbound.Network) -> Self:
        """Return the way that the settings allow; nothing is contacted."""
        listed = {httpx.URL(url).netloc.decode(): url for url in settings.image_registries.split(",") if url}
        is_default = registry == DEFAULT_REGISTRY
        base = listed.get(registry.lower()) or f"https://{'registry-1.' if is_default else ''}{registry}"
        is_trusted = is_default or base in listed.values()
        # A proxy resolves names itself, and could be led into the site's own network.
        proxy = settings.advisory_proxy if is_default else ""
        return cls(base, path, replace(network, public_only=not is_trusted, proxy=proxy))

    def url(self, resource: str) -> str:
        """Return the URL of a resource of the repository, such as ``tags/list``."""
        return f"{self.base}/v2/{self.path}/{resource}"

    async def request(self, method: str, url: str, accept: str = "*/*", cap: int = 0) -> outbound.Response:
        """Return the response with the status 200, whose body has at most ``cap`` bytes.

        Raises ValidationFailed, ServiceTimeout, and ServiceFailed, with the detail ``status`` for another status.
        """
        challenged = set[str]()
        for _ in range(MAX_STEPS):
            token = self._tokens.get(outbound.origin(outbound.check_url(url)))
            headers = {"Accept": accept} | ({"Authorization": f"Bearer {token}"} if token else {})
            response = await outbound.request(method, url, headers, cap=cap, network=self.network)
            if response.status == HTTPStatus.OK:
                return response
            if response.redirect:
                url = response.redirect
            elif response.status == HTTPStatus.UNAUTHORIZED and url not in challenged and await self._sign(response):
                challenged.add(url)
            else:
                raise ServiceFailed(f"The registry answered with status {response.status}.", status=response.status)
        raise ServiceFailed(f"{httpx.URL(self.base).host} redirects too often.")

    async def is_silent(self) -> bool:
        """Return whether the registry itself gives no response, whichever image is asked for."""
        try:
            await outbound.request("HEAD", f"{self.base}/v2/", {}, cap=0, network=self.network)
        except (ServiceFailed, ServiceTimeout, ValidationFailed):
            return True
        return False

    async def _sign(self, refusal: outbound.Response) -> bool:
        """Get the token that a registry wants even for a public image, and return whether there is one."""
        challenge = bearer_challenge(refusal.headers.get("www-authenticate", ""))
        if "realm" not in challenge:
            return False
        # After a redirect the repository may have another path than in the image's name.
        scopes = challenge.get("scope", "").split() or [f"repository:{self.path}:pull"]
        wanted = {"service": [challenge["service"]] if "service" in challenge else [], "scope": scopes}
        url = httpx.URL(outbound.check_url(challenge["realm"])).copy_merge_params(wanted)
        body = await outbound.fetch(str(url), cap=TOKEN_CAP, network=self.network)
        try:
            found = msgspec.json.decode(body, type=_Token)
        except (msgspec.DecodeError, UnicodeError, RecursionError):
            return False
        token = found.token or found.access_token
        if not re.fullmatch(r"[!-~]+", token):
            return False
        self._tokens[outbound.origin(refusal.url)] = token
        return True


def bearer_challenge(header: str) -> dict[str, str]:
    """Return the parameters of the first Bearer challenge in a header that may have several challenges."""
    found: dict[str, str] = {}
    is_bearer = False
    for item in _ITEM.finditer(header[: outbound.MAX_URL * 2]):
        name, quoted, bare = item.groups()
        if quoted is None and bare is None:
            if found:
                break
            is_bearer = name.lower() == "bearer"
        elif is_bearer:
            found.setdefault(name.lower(), bare if quoted is None else re.sub(r"\\(.)", r"\1", quoted))
    return found
