"""The shell scripts of the health check and of the regression check, as queries that run inside a target."""

import base64
import gzip
import shlex
from functools import cache
from pathlib import Path

from nanny_ops.machine.procedure.target_query import Query
from nanny_ops.patch_scripts.assembled import INIT_SCRIPTS, LOADED_CODE, compact

#: The names of scripts are relative to this folder.
FOLDER = Path(__file__).with_name("health")
#: Which service has which test of its configuration; it is put before the scripts that ask.
CONFIG_TESTS = FOLDER / "config_tests.sh"
_LOG_FILES = ("docker", "logs/places", "logs/log_files")
#: The files whose functions a script needs. One of awk becomes a variable with its name.
_PARTS = {
    "../regressions/how_ended": ("docker",),
    "../regressions/own_files": ("docker", "file_owners", "init/managers", "unread"),
    "containers": ("docker",),
    "http_code": ("docker",),
    "listeners": ("docker", "sites"),
    "network/network": ("docker",),
    "evidence": ("init/managers",),
    "start": ("docker", "init/managers"),
    "units": ("init/managers", "user_units", "cron_jobs"),
    "logs/sources": (
        "docker",
        "logs/places",
        "logs/cron",
        *(f"logs/{name}.awk" for name in ("shares", "vocabulary", "stamps", "entries", "events")),
        *(f"logs/{name}.awk" for name in ("cron", "failure_timeline", "tallies")),
    ),
    "next_start": ("config_tests", *_LOG_FILES, "needs"),
    "runtimes": ("needs",),
    "owners": ("file_owners", "init/managers"),
    "uses": ("file_owners", "init/managers", "unread"),
    "plugins": ("own_program",),
    "web/frequent_paths": ("logs/vocabulary.awk",),
    "signs": (*_LOG_FILES, "logs/vocabulary.awk", "logs/stamps.awk", "logs/permanent_errors", "logs/repeats"),
}
#: The scripts that ask the init system, through the functions in the folder ``init``.
_ASK_INIT = (
    "../regressions/own_files",
    "evidence",
    "listeners",
    "network/network",
    "next_start",
    "owners",
    "runtimes",
    "signs",
    "start",
    "units",
)

#: What makes a program of the admin fit to run; the updaters of applications need it too.
OWN_PROGRAM = FOLDER / "own_program.sh"


def query(name: str, *arguments: str, seconds: int, max_output: int, has_systemd: bool = False) -> Query:
    """Return the query that runs a script; the arguments are passed as such, and never become part of it.

    For a target that is known to have systemd the script is shorter, so a VM needs fewer calls.
    """
    text = _text(name)
    if name == "uses":
        text = _packed(f"{_init_functions(has_systemd=has_systemd)}\n{compact(LOADED_CODE.read_text('ascii'))}\n{text}")
    elif name in _ASK_INIT:
        text = f"{_init_functions(has_systemd=has_systemd)}\n{text}"
    elif name == "logs/sources":
        text = _packed(text if has_systemd else f"{compact(INIT_SCRIPTS.read_text('ascii'))}\n{text}")
    return Query(argv=["sh", "-c", text, Path(name).name, *arguments], seconds=seconds, max_output=max_output)


@cache
def _packed(script: str) -> str:
    """Return a script that unpacks and runs a longer one; a VM's guest agent takes only 64 KiB after encoding."""
    packed = base64.b64encode(gzip.compress(script.encode(), mtime=0)).decode()
    return f'eval "$(echo {packed} | base64 -d | gzip -dc || echo exit 127)"'


@cache
def _text(name: str) -> str:
    parts = [*_PARTS.get(name, ()), name]
    return compact("".join(map(_part, parts)))


def _part(name: str) -> str:
    file = FOLDER / name
    if file.suffix == ".awk":
        return f"{file.stem}={shlex.quote(compact(file.read_text('ascii')))}\n"
    return file.with_suffix(".sh").read_text("ascii")


@cache
def _init_functions(*, has_systemd: bool) -> str:
    if has_systemd:
        return _text("init/systemd")
    others = f"{compact(INIT_SCRIPTS.read_text('ascii'))}\n{_text('init/scripts')}"
    return f"if [ -d /run/systemd/system ]; then\n{_text('init/systemd')}\nelse\n{others}\nfi"
