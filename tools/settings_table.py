"""Write docs/settings.md from the tables that the processes read their settings by.

``./run docs`` writes it, ``./run lint`` checks with ``--check`` that it is as it would be written.
"""

import sys
from collections.abc import Iterable
from typing import Any

from nanny_ops.agent import settings as agent_settings
from nanny_ops.control import settings
from nanny_ops.helper import settings as helper_settings
from tools import ROOT, generated_page

FILE = ROOT / "docs" / "settings.md"

HEAD = """# Settings

Written by `./run docs` from the tables in the code; `./run lint` fails when it is out of date.

Each process reads a flag first, then the environment, then its TOML file. A secret may instead be named by a file:
`NANNY_X_FILE` holds the path of a file with the value of `NANNY_X`. An unknown name is an
error (exit code 2) that suggests the nearest one.
An empty path means the current directory; omit the setting to get its default.

Any editor will do, also on Windows: files are UTF-8, and may have a byte-order mark, LF or CRLF, and TOML keys
in any case. Another encoding is refused, and so is a file above 1 MiB. Quotes around a secret are removed, except in
`NANNY_SECRET_KEY`, which is used byte by byte.
"""
CONTROL = """
## Control plane

File: `/etc/nanny-ops/control.toml`, or what `NANNY_CONFIG` names.

"""
AGENT = """
## Agent

File: `/etc/nanny-ops/agent.toml`, or what `NANNY_AGENT_CONFIG` names.

"""


HELPER = """
## Helper

File: `/etc/nanny-ops/helper.toml`, or what `--config` names; it must belong to root and be writable by nobody else.
It has no flags and reads no environment, so that only root can change what it does.

"""


def table(settings: Iterable[Any]) -> str:
    """Return a Markdown table of rows that have env, key, kind, default and help."""
    lines = ["| environment | TOML key | kind | default | meaning |", "|---|---|---|---|---|"]
    for row in settings:
        default = f"`{row.default}`" if str(row.default) else ""
        kind = str(row.kind).replace("pathlib.", "").replace("|", "\\|")
        lines.append(f"| `{row.env}` | `{row.key}` | {kind} | {default} | {row.help} |")
    return "\n".join(lines) + "\n"


def render() -> str:
    """Return the whole page."""
    processes = CONTROL + table(settings.SETTINGS) + AGENT + table(agent_settings.SETTINGS)
    return HEAD + processes + HELPER + _plain(helper_settings.SETTINGS)


def _plain(settings: Iterable[Any]) -> str:
    """Return a table of rows that no environment sets."""
    lines = ["| TOML key | kind | default | meaning |", "|---|---|---|---|"]
    lines += [f"| `{row.key}` | {row.kind} | `{row.default}` | {row.help} |" for row in settings]
    return "\n".join(lines) + "\n"


def main(arguments: list[str]) -> int:
    """Write the page, or with ``--check`` compare it; return the exit code."""
    return generated_page.main({FILE: render}, arguments)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
