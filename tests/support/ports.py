"""Ports for servers that cannot choose their own."""

import socket


def free_port() -> int:
    """Return a port on 127.0.0.1 that the kernel gives to nobody else for a minute.

    A port that was merely bound and closed may go to another test at once. This one is left with a closed connection in
    the state TIME_WAIT, so only a server that asks for it by number, with SO_REUSEADDR, can take it.
    """
    with socket.create_server(("127.0.0.1", 0)) as server, socket.create_connection(server.getsockname()):
        server.accept()[0].close()  # the side that closes first keeps the state
        port: int = server.getsockname()[1]
        return port
