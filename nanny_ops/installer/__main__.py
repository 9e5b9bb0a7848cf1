"""The entry point of ``./run install``."""

import os
import signal
import sys
from collections.abc import Sequence
from dataclasses import replace

from nanny_ops.errors import NannyError, SettingsError
from nanny_ops.installer import on_machine, on_node, options
from nanny_ops.installer.control_plane import ControlPlane
from nanny_ops.installer.host import Host
from nanny_ops.installer.terminal import Terminal, harmless


def main(argv: Sequence[str]) -> int:
    """Install or upgrade; return 0, 1 for a failure, 2 for a wrong option or answer, or 130 after an interruption."""
    for number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.default_int_handler)  # so that a half-made container is removed then too
    os.umask(0o022)  # 'pct create' and the build inherit it; with a stricter one, only root could read their files
    try:
        wanted = options.parse(argv, sys.stdin)
        named = (os.environ.get(name) for name in ("https_proxy", "HTTPS_PROXY", "http_proxy"))
        wanted = replace(wanted, proxy_of_shell=next(filter(None, named), ""))
        if os.geteuid() != 0:
            raise SettingsError("Only root can install; run it again with sudo.")
        host, terminal = Host.local(os.environ), Terminal(asks=sys.stdin.isatty() and not wanted.yes)
        in_container = host.has("pveversion") and not wanted.here and not ControlPlane(host).is_installed()
        (on_node if in_container else on_machine).install(host, wanted, terminal)
    except NannyError as error:
        print(f"./run install: {harmless(error.message)}", file=sys.stderr)
        return 2 if isinstance(error, SettingsError) else 1
    except KeyboardInterrupt:
        print("\n./run install: Interrupted. Run it again to continue.", file=sys.stderr)
        return 130
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
