"""HTTP requests to URLs that users supply, such as calendars and webhooks.

Private networks and loopback are allowed, since a site's own servers are there. Link-local and metadata addresses are
not: they hand out the credentials of a cloud machine. A URL may contain a secret, so messages name only its host.
"""

import asyncio
import errno
import ipaddress
import socket
import ssl
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Mapping
from contextlib import aclosing, asynccontextmanager, suppress
from dataclasses import dataclass, replace
from typing import IO

import httpx

from nanny_ops import __version__
from nanny_ops.control.support.system_trust import system_trust
from nanny_ops.errors import ServiceFailed, ServiceTimeout, ValidationFailed
from nanny_ops.protocol.text.example_address import WHY, is_example

#: Seconds for a request with all its redirects, and for connecting to one address.
DEADLINE, CONNECT_TIMEOUT = 20, 5
MAX_REDIRECTS, MAX_URL, MAX_PORT = 5, 2000, 65535
#: Metadata services outside the link-local networks: Alibaba, Azure, Oracle, AWS, Google.
METADATA = frozenset(
    map(ipaddress.ip_address, ("100.100.100.200", "168.63.129.16", "192.0.0.192", "fd00:ec2::254", "fd20:ce::254"))
)
#: Headers of a response, and those that make the next request conditional on them.
VALIDATORS = {"etag": "If-None-Match", "last-modified": "If-Modified-Since"}
_Address = ipaddress.IPv4Address | ipaddress.IPv6Address
_NAT64 = ipaddress.ip_network("64:ff9b::/96")


async def _look_up(host: str) -> list[str]:
    found = await asyncio.get_running_loop().getaddrinfo(host, None, type=socket.SOCK_STREAM)
    return [str(entry[4][0]) for entry in found]


@dataclass(frozen=True)
class Network:
    """How names are resolved and requests are sent."""

    resolve: Callable[[str], Awaitable[list[str]]] = _look_up
    transport: httpx.AsyncBaseTransport | None = None
    deadline: float = DEADLINE
    #: An HTTP proxy, which resolves the names itself; so it is not for URLs that users supply.
    proxy: str = ""
    #: Whether only HTTPS at public addresses is allowed, for URLs that machines supply.
    public_only: bool = False


NETWORK = Network()


def check_address(host: str, field: str = "url") -> None:
    """Raise ValidationFailed if ``host`` is an address that must not be contacted; a name passes."""
    text = host.strip("[]").partition("%")[0]
    with suppress(OSError, ValueError):
        text = socket.inet_ntoa(socket.inet_aton(text))  # also the decimal, octal and hexadecimal forms
    try:
        address = ipaddress.ip_address(text)
    except ValueError:
        return
    address = _unwrapped(address)
    if address.is_link_local or address in METADATA:
        reason = "is a link-local or cloud metadata address"
    elif is_example(str(address)):
        reason = WHY
    elif address.is_unspecified or address.is_multicast or (address.is_reserved and not address.is_loopback):
        reason = "is not the address of a single host"
    else:
        return
    raise ValidationFailed(f"{address} {reason}; use another address of the server.", field=field)


def _unwrapped(address: _Address) -> _Address:
    """Return the IPv4 address that an IPv6 address stands for, if any."""
    if isinstance(address, ipaddress.IPv4Address):
        return address
    translated = ipaddress.IPv4Address(address.packed[-4:]) if address in _NAT64 else None
    return address.ipv4_mapped or address.sixtofour or translated or address


def _is_public(address: str) -> bool:
    return _unwrapped(ipaddress.ip_address(address)).is_global


def check_url(url: str, field: str = "url") -> str:
    """Return a URL in its usual form, without contacting anything. Raises ValidationFailed."""
    scheme, _, rest = url.strip().partition("://")
    with suppress(httpx.InvalidURL, ValueError):
        parsed = httpx.URL(f"{'https' if scheme.lower() in {'webcal', 'webcals'} else scheme}://{rest}")
        in_range = len(url) <= MAX_URL and (parsed.port is None or 0 < parsed.port <= MAX_PORT)
        if parsed.scheme in {"http", "https"} and parsed.host and in_range:
            check_address(parsed.host, field)
            return str(parsed)
    raise ValidationFailed(f"Give a URL such as https://host/path, of at most {MAX_URL} characters.", field=field)


def origin(url: str) -> str:
    """Return the scheme, host and port of a checked URL, which are safe to show."""
    parsed = httpx.URL(url)
    return f"{parsed.scheme}://{parsed.netloc.decode()}"


async def fetch(url: str, *, cap: int, network: Network = NETWORK) -> bytes:
    """Return a body of at most ``cap`` bytes. Raises ValidationFailed, ServiceFailed, ServiceTimeout."""
    async with _get(url, {}, network) as (response, host):
        return b"".join([chunk async for chunk in _chunks(response, host, cap)])


async def download(
    url: str, file: IO[bytes], *, cap: int, validators: Mapping[str, str], network: Network = NETWORK
) -> dict[str, str] | None:
    """Write a body of at most ``cap`` bytes into a file, and return the validators for the next request.

    Returns None if it has not changed since ``validators`` were returned. Raises as :func:`fetch`, and OSError.
    """
    async with _get(url, {**validators, "Accept-Encoding": "gzip"}, network) as (response, host):
        if validators and response.status_code == httpx.codes.NOT_MODIFIED:
            return None
        try:
            async for chunk in _chunks(response, host, cap):
                await asyncio.to_thread(file.write, chunk)
        except (httpx.RemoteProtocolError, httpx.ReadError, httpx.DecodingError):
            raise ServiceFailed(f"The download from {host} was cut off or damaged.") from None
        given = {asked: response.headers.get(name, "") for name, asked in VALIDATORS.items()}
        return {asked: value for asked, value in given.items() if value and value.isascii()}


@dataclass(frozen=True)
class Response:
    """The response to one request; only a successful one has a body."""

    url: str
    status: int
    headers: Mapping[str, str]
    body: bytes = b""
    #: The checked URL to which it redirects, if it does.
    redirect: str = ""


async def request(
    method: str,
    url: str,
    headers: Mapping[str, str],
    *,
    cap: int,
    body: bytes | None = None,
    network: Network = NETWORK,
) -> Response:
    """Make one request, and follow no redirect. Raises as :func:`fetch`, but not for a status."""
    target = httpx.URL(check_url(url))
    async with (
        _client(target.host, network) as client,
        aclosing(await _send(client, method, target, network, headers, body)) as response,
    ):
        found = Response(str(target), response.status_code, response.headers)
        if response.has_redirect_location:
            return replace(found, redirect=str(_following(target, response)))
        if method == "HEAD" or not response.is_success:
            return found
        return replace(found, body=b"".join([chunk async for chunk in _chunks(response, target.host, cap)]))


@asynccontextmanager
async def _get(url: str, headers: Mapping[str, str], network: Network) -> AsyncIterator[tuple[httpx.Response, str]]:
    """Yield the response after all redirects, and its host."""
    target = httpx.URL(check_url(url))
    async with _client(target.host, network) as client:
        for _ in range(MAX_REDIRECTS + 1):
            async with aclosing(await _send(client, "GET", target, network, headers)) as response:
                if not response.has_redirect_location:
                    yield response, target.host
                    return
            target = _following(target, response)
    raise ServiceFailed(f"{target.host} redirects more than {MAX_REDIRECTS} times; give the final URL.")


def _following(target: httpx.URL, redirect: httpx.Response) -> httpx.URL:
    following = httpx.URL(check_url(str(target.join(redirect.headers["location"]))))
    if (target.scheme, following.scheme) == ("https", "http"):
        raise ServiceFailed(f"{target.host} redirects from HTTPS to HTTP; give the final URL.")
    return following


async def post(url: str, body: bytes, headers: Mapping[str, str], *, network: Network = NETWORK) -> None:
    """Send a body, without following redirects.

    Raises ValidationFailed, ServiceTimeout, and ServiceFailed with the details ``status`` and ``retry_after``.
    The detail ``unreachable`` is true if no connection was made.
    """
    target = httpx.URL(check_url(url))
    async with (
        _client(target.host, network) as client,
        aclosing(await _send(client, "POST", target, network, headers, body)) as response,
    ):
        _check_status(response, target.host)


@asynccontextmanager
async def _client(host: str, network: Network) -> AsyncIterator[httpx.AsyncClient]:
    client = httpx.AsyncClient(
        transport=network.transport,
        proxy=network.proxy or None,
        verify=system_trust(),
        trust_env=False,  # a proxy would resolve the name again, and .netrc is not the user's
        timeout=httpx.Timeout(None, connect=CONNECT_TIMEOUT),
        limits=httpx.Limits(max_keepalive_connections=0),  # two names of one address have different certificates
        headers={"User-Agent": f"nanny-ops/{__version__}", "Accept-Encoding": "identity"},
    )
    if network.proxy:
        host = f"{host} (through the proxy {origin(network.proxy)})"
    try:
        async with asyncio.timeout(network.deadline), client:
            yield client
    except (TimeoutError, httpx.TimeoutException) as error:
        text = f"{host} did not answer in time; check the URL and the firewall."
        raise ServiceTimeout(text, unreachable=isinstance(error, httpx.ConnectTimeout)) from None
    except (socket.gaierror, UnicodeError):
        raise ServiceFailed(f"The name {host} cannot be resolved; check the URL.", unreachable=True) from None
    except (httpx.HTTPError, httpx.InvalidURL, ssl.SSLError, ValueError) as error:
        raise ServiceFailed(_explain(error, host), unreachable=isinstance(error, httpx.ConnectError)) from None


def _explain(error: BaseException, host: str) -> str:
    """Return why a request has failed; httpx has one class for all failures to connect, and keeps their causes."""
    causes = list(_causes(error))
    if "CERTIFICATE_VERIFY_FAILED" in str(error):
        return f"The certificate of {host} is not trusted; check its name, date and CA."
    if any(isinstance(cause, ConnectionRefusedError) for cause in causes):
        return f"{host} refused the connection; check the port, and that the service is running."
    if any(isinstance(cause, OSError) and cause.errno in {errno.EHOSTUNREACH, errno.ENETUNREACH} for cause in causes):
        return f"There is no route to {host}; check the address and the firewall."
    if isinstance(error, httpx.ConnectError) and any(isinstance(cause, ssl.SSLError) for cause in causes):
        return f"The TLS handshake with {host} failed; check the port, or use http:// if it serves plain HTTP."
    if isinstance(error, httpx.RemoteProtocolError | httpx.ReadError):
        return f"{host} gave no complete HTTP response; check the port, or use https:// if it serves HTTPS."
    return f"{host} cannot be reached ({type(error).__name__}); check the URL."


def _causes(error: BaseException) -> Iterator[BaseException]:
    yield error
    inner = error.exceptions if isinstance(error, BaseExceptionGroup) else [error.__cause__ or error.__context__]
    for cause in filter(None, inner):
        yield from _causes(cause)


async def _send(
    client: httpx.AsyncClient,
    method: str,
    url: httpx.URL,
    network: Network,
    headers: Mapping[str, str],
    body: bytes | None = None,
) -> httpx.Response:
    """Connect to the addresses that were checked: a second lookup of the name could give others."""
    if network.proxy:
        return await client.send(client.build_request(method, url, content=body, headers=headers), stream=True)
    name = url.raw_host.decode()
    addresses = await network.resolve(name)
    for address in addresses:
        check_address(address)
        if network.public_only and not (url.scheme == "https" and _is_public(address)):
            raise ValidationFailed(f"{name} is not a public HTTPS server.", field="url")
    *first, last = (
        client.build_request(
            method,
            url.copy_with(host=address),
            content=body,
            headers={**headers, "Host": url.netloc.decode()},
            extensions={"sni_hostname": name},
        )
        for address in addresses
    )
    for request in first:
        with suppress(httpx.ConnectError, httpx.ConnectTimeout):
            return await client.send(request, stream=True)
    return await client.send(last, stream=True)


def _check_status(response: httpx.Response, host: str) -> None:
    if not response.is_success:
        status, wait = response.status_code, response.headers.get("retry-after", "")
        seconds = int(wait[:6]) if wait.isdecimal() else 0
        raise ServiceFailed(f"{host} answered with status {status}.", status=status, retry_after=seconds)


async def _chunks(response: httpx.Response, host: str, cap: int) -> AsyncIterator[bytes]:
    _check_status(response, host)
    if "," in response.headers.get("content-encoding", ""):  # one chunk could then expand to gigabytes
        raise ServiceFailed(f"The response of {host} is compressed more than once.")
    too_large = ServiceFailed(f"The response of {host} is larger than {cap} bytes.")
    size, announced = 0, response.headers.get("content-length", "")
    if announced.isdecimal() and int(announced[:18]) > cap:
        raise too_large
    async for chunk in response.aiter_bytes():
        if (size := size + len(chunk)) > cap:
            raise too_large
        yield chunk
