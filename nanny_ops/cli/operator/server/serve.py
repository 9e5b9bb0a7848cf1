"""Run the control plane."""

import asyncio
import gc
import ipaddress
import os
import resource
import socket
import ssl
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import Annotated, Any, cast

import typer
import uvicorn
from fastapi import FastAPI

from nanny_ops.cli.operator.server.serve_http import HttpProtocol
from nanny_ops.cli.operator.server.serve_socket import SocketProtocol
from nanny_ops.cli.operator.support.command_group import Noun
from nanny_ops.cli.terminal.text_input import read_bytes
from nanny_ops.control.settings import Settings, is_loopback
from nanny_ops.control.settings_loader import load
from nanny_ops.errors import NannyError, SettingsError
from nanny_ops.machine.system import readiness
from nanny_ops.protocol.text import text_file

app = Noun()
#: Seconds that running requests get at shutdown; streams are closed at once and reconnect elsewhere.
GRACE = 20
#: Seconds that a connection without a request stays open: longer than proxies keep one (nginx 60, Caddy 120), since a
#: request sent while its connection closes is lost.
IDLE = 150
#: Connections that wait to be accepted: the agents of a fleet all return after a restart.
BACKLOG = 4096
#: Descriptors of the listening socket. uvloop accepts one connection for each in a round of its loop, and a round of a
#: busy control plane takes a tenth of a second; with one, a request would wait behind thousands of returning agents.
ACCEPTORS = 32
#: Bytes of a client's WebSocket message, unless max_message_length needs more.
SOCKET_MESSAGE_CAP = 64 * 1024


@app.command()
def serve(
    host: Annotated[str | None, typer.Option(help="Address to listen on.")] = None,
    port: Annotated[int | None, typer.Option(help="Port to listen on; 0 lets the system choose.")] = None,
    tls_cert: Annotated[Path | None, typer.Option(help="Certificate chain in PEM.")] = None,
    tls_key: Annotated[Path | None, typer.Option(help="Private key in PEM.")] = None,
    behind_proxy: Annotated[
        bool | None, typer.Option("--behind-proxy", help="A reverse proxy on this machine terminates TLS.")
    ] = None,
    config: Annotated[
        Path | None, typer.Option(help="TOML file to read instead of /etc/nanny-ops/control.toml.")
    ] = None,
) -> None:
    """Run the control plane.

    It ends at SIGTERM or Ctrl-C, after open requests and streams.
    """
    flags = {"host": host, "port": port, "tls_cert": tls_cert, "tls_key": tls_key, "behind_proxy": behind_proxy}
    settings = load(os.environ, flags, config)
    refuse_open_bind(settings)
    if proxies(settings) and not (settings.trusted_proxies or is_loopback(settings.host)):
        sys.stderr.write(
            "A proxy on another machine is not trusted, so all its clients share one address in limits and the audit "
            "log. Name its address in trusted_proxies.\n"
        )
    check_certificate(settings.tls_cert, settings.tls_key)
    allow_open_files()
    listener = bind(settings)
    settings = settings.model_copy(update={"port": listener.getsockname()[1]})
    with young_collections_only():
        # The import takes seconds, in which clients that start with the control plane wait instead of being refused.
        from nanny_ops.control.admin import pairing
        from nanny_ops.control.app import configure_logging, create_app

        configure_logging(settings)
        pairing.require_both(settings)
        sys.stderr.write(f"nanny-ops listens on {settings.host} port {settings.port}\n")
        app = create_app(settings)
        loaded = load_tls(uvicorn_config(app, settings), settings.tls_cert, settings.tls_key)
    tune_interpreter()
    Server(loaded).run(sockets=acceptors(listener))
    if app.state.control.phase == "failed":
        raise NannyError("The control plane cannot start; the log above says why.")


@contextmanager
def young_collections_only() -> Iterator[None]:
    """Collect only young garbage: while code is loaded, nearly all that outlives one collection stays for good.

    This saves half a second of the start.
    """
    young, middle, old = gc.get_threshold()
    gc.set_threshold(young, 1_000_000, 1_000_000)
    try:
        yield
    finally:
        gc.set_threshold(young, middle, old)


def tune_interpreter() -> None:
    """Keep a busy event loop from holding up the database's threads, and the garbage collector from holding up all."""
    # A thread waits this long for the interpreter after each statement, and an order has about a hundred.
    sys.setswitchinterval(0.001)
    # The loaded code never becomes garbage, and a full collection visits every object of every stream.
    gc.freeze()
    # The overview of 3,000 guests holds tens of thousands of objects for a moment, and would spend a sixth of its time
    # in collections. Those are rare now, so the older generations take part in more of them.
    gc.set_threshold(100_000, 1, 2)


def allow_open_files() -> None:
    """Raise the soft limit of open files to the hard one: each agent holds a stream, and 1,024 is the usual default."""
    _, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))


def refuse_open_bind(settings: Settings) -> None:
    """Raise SettingsError for an address others can reach when nothing encrypts what they send."""
    if (proxies(settings) or not is_loopback(settings.host)) and settings.anonymous_chat:
        raise SettingsError("anonymous_chat needs a control plane on loopback without a proxy; turn it off.")
    if settings.tls_cert or settings.behind_proxy or is_loopback(settings.host):
        return
    raise SettingsError(
        f"Will not listen on {settings.host} in plain text: passwords and tokens would be sent unencrypted. "
        "Give --tls-cert and --tls-key, or --behind-proxy if a reverse proxy terminates TLS, "
        "or listen on 127.0.0.1."
    )


def proxies(settings: Settings) -> list[str]:
    """Return the networks whose forwarding headers count. Raises SettingsError."""
    trusted = ["127.0.0.1", "::1"] if settings.behind_proxy else []
    for given in settings.trusted_proxies.replace(",", " ").split():
        try:
            network = ipaddress.ip_network(given)
        except ValueError as error:
            raise SettingsError(
                f"Setting 'trusted_proxies': {error}. Give addresses or networks, such as 192.0.2.7 or 192.0.2.0/28."
            ) from None
        if not network.prefixlen:
            raise SettingsError(f"Setting 'trusted_proxies': with {given} anybody could claim any address.")
        trusted.append(str(network))
    # A socket that listens on :: sees its IPv4 peers in this form.
    mapped = [ipaddress.ip_network(item) for item in trusted if ":" not in item]
    return trusted + [f"::ffff:{network.network_address}/{96 + network.prefixlen}" for network in mapped]


def check_certificate(certificate: Path | None, key: Path | None) -> None:
    """Raise SettingsError for a certificate or key that cannot be used, naming the file."""
    if certificate is None:
        return
    for option, file in (("--tls-cert", certificate), ("--tls-key", key or certificate)):
        try:
            file.open("rb").close()
        except OSError as error:
            raise SettingsError(
                f"{option}: {file} cannot be read: {error.strerror}. 'nanny-ops certificate make --name HOST' makes "
                "certificate and key, and the user of 'serve' must be able to read them."
            ) from error
    try:
        files = (pem_path(certificate) or certificate, pem_path(key))
        ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER).load_cert_chain(*files, password="")
    except (ssl.SSLError, ValueError) as error:
        raise SettingsError(
            f"--tls-cert {certificate} and --tls-key {key or certificate} do not belong together, or are not PEM "
            f"without a pass phrase: {error}."
        ) from error


def pem_path(path: Path | None) -> Path | None:
    """Return a path for OpenSSL: the file itself, or a converted copy in memory if it is not plain PEM.

    Raises SettingsError.
    """
    if path is None:
        return None
    content = read_bytes(path)
    plain = text_file.pem(content)
    if plain == content:
        return path
    descriptor = os.memfd_create(path.name)  # open as long as the process lives
    with os.fdopen(descriptor, "wb", closefd=False) as copy:
        copy.write(plain)
    return Path(f"/proc/self/fd/{descriptor}")


def load_tls(config: uvicorn.Config, certificate: Path | None, key: Path | None) -> uvicorn.Config:
    """Load a server's settings. Raises SettingsError if certificate or key is invalid, or they do not match."""
    try:
        config.load()
    except ssl.SSLError as error:
        reason = f" ({error.reason.replace('_', ' ').lower()})" if error.reason else ""
        raise SettingsError(
            f"{certificate} and {key} are not a certificate and its private key in PEM{reason}."
        ) from error
    return config


def bind(settings: Settings) -> socket.socket:
    """Open the listening socket. Raises SettingsError where the address is taken or not ours."""
    family = socket.AF_INET6 if ":" in settings.host else socket.AF_INET
    listener = socket.socket(family, socket.SOCK_STREAM)
    listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    try:
        listener.bind((settings.host, settings.port))
        listener.listen(BACKLOG)
    except OSError as error:
        listener.close()
        raise SettingsError(f"Cannot listen on {settings.host} port {settings.port}: {error.strerror}.") from error
    return listener


def acceptors(listener: socket.socket) -> list[socket.socket]:
    """Return the socket and its duplicates, on all of which the server is to accept."""
    return [listener, *(listener.dup() for _ in range(ACCEPTORS - 1))]


def uvicorn_config(app: FastAPI, settings: Settings) -> uvicorn.Config:
    """Return uvicorn's configuration; its access log stays off, since URLs may contain codes."""
    return uvicorn.Config(
        app,
        log_config=None,
        access_log=False,
        ssl_certfile=pem_path(settings.tls_cert),
        ssl_keyfile=pem_path(settings.tls_key),
        proxy_headers=bool(proxies(settings)),
        forwarded_allow_ips=proxies(settings),
        timeout_graceful_shutdown=GRACE,
        timeout_keep_alive=IDLE,
        server_header=False,
        loop="uvloop",
        http=HttpProtocol,
        ws=cast("type[asyncio.Protocol]", partial(_socket_protocol, settings)),
        ws_ping_interval=None,  # the application sends pings, which scripts in browsers can see
        ws_per_message_deflate=False,  # its buffers would be most of a connection's memory
        backlog=BACKLOG,
    )


def _socket_protocol(settings: Settings, config: uvicorn.Config, **arguments: Any) -> asyncio.Protocol:
    # For each connection, since the setting changes at run time. An escaped character has six bytes in JSON.
    config.ws_max_size = max(SOCKET_MESSAGE_CAP, 6 * settings.max_message_length + 4096)
    return SocketProtocol(config, **arguments)


class Server(uvicorn.Server):
    """Closes the event streams before it waits for connections to end; they would never end by themselves."""

    _reported_ready = False

    async def on_tick(self, counter: int) -> bool:
        """Notify systemd when the store is open; exit if it cannot be opened, instead of answering 503 forever."""
        app = self.config.app
        phase = app.state.control.phase if isinstance(app, FastAPI) else ""
        if phase == "ready" and not self._reported_ready:
            self._reported_ready = True
            readiness.notify(readiness.READY, os.environ)
        return await super().on_tick(counter) or phase == "failed"

    async def shutdown(self, sockets: list[socket.socket] | None = None) -> None:
        """Drain, then end."""
        app = self.config.app
        if isinstance(app, FastAPI):
            if app.state.control.phase != "failed":
                app.state.control.phase = "draining"
            app.state.control.streams.close_all()
        await super().shutdown(sockets)
