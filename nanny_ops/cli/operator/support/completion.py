"""Shell completion of names and ids, which are fetched from the control plane.

The user waits at the prompt, so completions come within a second or not at all, and errors are never shown.
"""

import contextlib
import os
import threading
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from nanny_ops.cli.operator.support import shell
from nanny_ops.errors import NannyError

#: Timeout in seconds, and maximum number of rows.
DEADLINE, MAX_CANDIDATES = 1.0, 1000


@dataclass(frozen=True)
class Source:
    """A source of completions: an API path, the keys that a command accepts, and the keys that describe them."""

    path: str
    names: tuple[str, ...]
    about: tuple[str, ...] = ()
    #: The API's filter for a prefix of a name or id.
    narrowed_by: str = ""


AGENT = Source("/api/agents", ("hostname", "agent_id"), ("status", "version"))
GUEST = Source("/api/proxmox/guests", ("name", "vmid"), ("vmid", "name", "kind", "node", "status"))
NODE = Source("/api/proxmox/nodes", ("name",), ("cluster_name", "status"))
CLUSTER = Source("/api/proxmox/clusters", ("cluster_name",), ("status",))
STORAGE = Source("/api/proxmox/storages", ("name",), ("kind", "node"))
ORDER = Source("/api/orders", ("id",), ("kind", "target", "outcome", "status", "created_at"), "id")
PATCH = Source("/api/patches", ("id",), ("mode", "target", "outcome", "status", "created_at"), "id")
RELEASE = Source("/api/releases", ("id",), ("version", "created_at"))
SCRIPT = Source("/api/scripts", ("id", "name"), ("name", "created_at"))
PLAYBOOK = Source("/api/playbooks", ("name",), ("description",))
RUN = Source("/api/playbook-runs", ("id",), ("playbook", "status", "created_at"))
TEAM = Source("/api/teams", ("name",))
SCHEDULE = Source("/api/schedules", ("name",))
WINDOW = Source("/api/windows", ("name",))
USER = Source("/api/users", ("email",), ("name",))
#: What an option takes, whatever command it belongs to.
OPTIONS: Mapping[str, Source] = {
    "--agent": AGENT,
    **dict.fromkeys(("--guest", "--exclude-guest"), GUEST),
    **dict.fromkeys(("--node", "--exclude-node"), NODE),
    "--cluster": CLUSTER,
    "--backup-storage": STORAGE,
    "--release": RELEASE,
    "--script": SCRIPT,
    "--playbook": PLAYBOOK,
    **dict.fromkeys(("--team", "--to"), TEAM),
    "--email": USER,
    "--schedule": SCHEDULE,
    "--window": WINDOW,
}
#: What an argument takes, by its name, or by its noun and name where several nouns have one of that name.
ARGUMENTS: Mapping[str, Source] = {
    **dict.fromkeys(("agent", "agents", "host"), AGENT),
    "guest name": GUEST,
    "node name": NODE,
    "cluster name": CLUSTER,
    "storage name": STORAGE,
    "task name": Source("/api/proxmox/tasks", ("id",), ("kind", "about", "node", "started_at")),
    **dict.fromkeys(("task order", "task"), ORDER),
    "patch order": PATCH,
    **dict.fromkeys(("target", "guest", "patch names"), GUEST),
    "nodes": NODE,
    "schedule": SCHEDULE,
    "window": WINDOW,
    "rollout": Source("/api/rollouts", ("name", "id"), ("state", "created_at")),
    "notification name": Source("/api/notifications", ("name",), ("address",)),
    "release_id": RELEASE,
    "script_id": SCRIPT,
    "playbook name": PLAYBOOK,
    "run_id": RUN,
    "play report": Source("/api/play-reports", ("id",), ("playbook", "outcome", "started_at")),
    "exception": Source("/api/package-exceptions", ("package", "id"), ("reason",)),
    "snapshot": Source("/api/snapshots", ("id",), ("name", "guest", "made_at")),
    "token token_id": Source("/api/tokens", ("id", "name"), ("name", "condition")),
    "enrollment-token token_id": Source("/api/enrollment-tokens", ("id", "name"), ("name", "condition")),
    "key": Source("/api/signing-keys", ("name",), ("origin",)),
    "team": TEAM,
}


def is_requested() -> bool:
    """Return whether the shell has requested completions."""
    return shell.COMPLETE_VARIABLE in os.environ


def answer(command: Any, line: str) -> str:
    """Return the completions in the format of the calling shell; empty if there are none."""
    from typer._click.shell_completion import _resolve_context, _resolve_incomplete, split_arg_string

    words = split_arg_string(line)[1:]
    incomplete = words.pop() if words and not line[-1:].isspace() else ""
    with contextlib.suppress(NannyError):
        ctx = _resolve_context(command, {}, shell.PROGRAM, words)
        meant, begun = _resolve_incomplete(ctx, words, incomplete)
        found = meant.shell_complete(ctx, begun) if meant is ctx.command else of_parameter(meant, ctx, begun)
        return shell.written(found, os.environ[shell.COMPLETE_VARIABLE], incomplete)
    return ""


def items(options: Mapping[str, str], incomplete: str) -> list[Any]:
    """Return the values with this prefix, each with a short description."""
    from typer._click.shell_completion import CompletionItem

    return [CompletionItem(value, help=about) for value, about in options.items() if value.startswith(incomplete)]


@dataclass(frozen=True)
class File:
    """Marks a parameter that takes file names, which the shell completes itself."""

    type: str = "file"


def of_parameter(param: Any, ctx: Any, incomplete: str) -> list[Any]:
    """Return the possible values of a parameter, each with a short description."""
    source = source_of(param, ctx.command_path.split()[1:])
    if source is not None:
        return items(ask(source, incomplete), incomplete)
    if param.type_descriptor.is_path:
        return [File()]
    return list(param.shell_complete(ctx, incomplete))


def source_of(param: Any, words: list[str]) -> Source | None:
    """Return where the values of a parameter come from; ``words`` are those of its command."""
    if param.param_type_name == "argument":
        noun = words[0] if words else ""
        return ARGUMENTS.get(f"{noun} {param.name}") or ARGUMENTS.get(param.name)
    return next((OPTIONS[name] for name in param.opts if name in OPTIONS), None)


def ask(source: Source, incomplete: str) -> dict[str, str]:
    """Return the distinct values with this prefix; none if the control plane does not answer in time."""
    found: list[dict[str, Any]] = []
    thread = threading.Thread(target=fetch, args=(source, incomplete, found), daemon=True)
    thread.start()
    thread.join(DEADLINE)
    return values(source, list(found), incomplete)


def values(source: Source, rows: list[dict[str, Any]], incomplete: str) -> dict[str, str]:
    """Return each value with this prefix, with a short description.

    For each object the first of its keys that matches is used.
    """
    options: dict[str, str] = {}
    for name in source.names:
        for row in rows:
            value = str(row.get(name) or "")
            if value.startswith(incomplete) and value.isprintable():
                about = (str(row.get(key) or "") for key in source.about if key != name)
                options.setdefault(value, " ".join(word for word in about if word))
        if options:
            break
    return options


def fetch(source: Source, incomplete: str, found: list[dict[str, Any]]) -> None:
    """Add the rows of a source to ``found`` as they arrive; errors end the list."""
    import httpx

    from nanny_ops.cli.operator.support.credential import connect

    narrowed = {source.narrowed_by: incomplete} if source.narrowed_by else {}
    with (
        contextlib.suppress(NannyError, httpx.HTTPError, OSError, ValueError, KeyError, TypeError),
        connect() as client,
    ):
        for row in client.rows(source.path, MAX_CANDIDATES, **narrowed):
            found.append(row)  # noqa: PERF402  what has arrived by the deadline is shown
