"""Read a guest's updaters and their versions, without running any of them."""

import re
from dataclasses import dataclass, field, replace
from pathlib import Path, PurePosixPath

from nanny_ops.errors import MachineError
from nanny_ops.machine.procedure import target_query
from nanny_ops.machine.procedure.shell import OWN_PROGRAM
from nanny_ops.machine.procedure.target_query import Query
from nanny_ops.machine.procedure.updaters import community, version_output
from nanny_ops.machine.targets.target import Target
from nanny_ops.patch_scripts.assembled import compact
from nanny_ops.protocol.logic.package_list import plain
from nanny_ops.protocol.updater import COMMUNITY, MAX_UPDATERS, OWN, UNKNOWN_KIND, Updater

#: Seconds for the script, of which the owner's programs for versions may take 165, and bytes of its output.
SECONDS, MAX_OUTPUT = 200, 400_000
#: The states of a package of which dpkg has no files, and those in which it is whole.
_ABSENT = ("not-installed", "config-files")
_WHOLE = ("installed", "triggers-pending", "triggers-awaited")
LOGIN = Path(__file__).with_name("login.sh")
_TIMED_OUT = ("124", "137", "143")


@dataclass(frozen=True)
class Found:
    """An updater with its file in the guest; with ``is_fit`` false, its ``problem`` says why it cannot run."""

    updater: Updater
    path: str
    is_fit: bool


@dataclass
class Survey:
    """What a guest has; the packages and the entries only if they were asked for."""

    #: By name.
    found: dict[str, Found] = field(default_factory=dict)
    #: The version of each package, and the names of those that are half installed.
    packages: dict[str, str] = field(default_factory=dict)
    unfinished: set[str] = field(default_factory=set)
    #: The paths of the files and folders in the folders of /opt; that of a folder ends with a slash.
    entries: set[str] = field(default_factory=set)

    @property
    def updaters(self) -> list[Updater]:
        """Return the updaters for a report."""
        return [one.updater for one in self.found.values()]


def ask(target: Target, *, with_packages: bool, known_as: str = "") -> str:
    """Return the rows of ``survey.sh``, and of ``installed.sh`` where needed. Raises MachineError."""
    here = Path(__file__)
    text = _run(target, [OWN_PROGRAM, LOGIN, here.with_suffix(".sh")], "all" if with_packages else "updaters")
    for updater in parse(text, known_as).updaters:
        if updater.kind == COMMUNITY and not community.has_own_file(updater.name, updater.version_files):
            names = [updater.name.removeprefix("alpine-"), *community.packages_of(updater.name)]
            text += "\n" + _run(target, [here.with_name("installed.sh")], *names)
    return text


def _run(target: Target, parts: list[Path], *arguments: str) -> str:
    script = compact("".join(part.read_text("ascii") for part in parts))
    argv = ["sh", "-c", script, "survey", *arguments]
    (answer,) = target_query.run_queries(target, [Query(argv=argv, seconds=SECONDS, max_output=MAX_OUTPUT)])
    if answer.code is None:
        raise MachineError(f"The guest's updaters could not be read: {plain(answer.output)[:300]}")
    if answer.output.splitlines()[-1:] != ["end"]:
        raise MachineError(f"The guest's updaters could not be read to the end (exit code {answer.code}).")
    return answer.output


def parse(text: str, known_as: str = "") -> Survey:
    """Return the survey in the rows of :func:`ask`. An updater of the owner replaces ``update`` if it has its name.

    ``known_as`` is the application of an ``update`` that has just run, and may have given itself an unknown form.
    """
    survey = Survey()
    rows = [[plain(value).strip() for value in line.split("\t")] for line in text.split("\n")]
    own: dict[str, Found] = {}
    for row in rows:
        match row:
            case ["update", unfit, *lines]:
                survey.found |= _of_community("\n".join(lines), unfit, rows, known_as)
            case ["own", path, unfit]:
                found = _of_owner(path, unfit, rows)
                if other := own.get(found.updater.name):
                    found = _unfit(found, f"{other.path} has the same name; remove one of them")
                own[found.updater.name] = found
            case ["package", name, version, state] if state not in _ABSENT:
                survey.packages[name] = version
                if state not in _WHOLE:
                    survey.unfinished.add(name)
            case ["entry", path]:
                survey.entries.add(path)
    if not survey.found and ["adopted"] not in rows and any(row[0] == "update" for row in rows):
        unknown = Updater(name="update", kind=UNKNOWN_KIND, problem=community.NOT_UNDERSTOOD)
        own.setdefault(unknown.name, Found(unknown, community.UPDATE, is_fit=False))
    survey.found = dict(list((survey.found | own).items())[:MAX_UPDATERS])
    return survey


def _of_community(command: str, unfit: str, rows: list[list[str]], known_as: str) -> dict[str, Found]:
    name = community.name_in(command) or known_as
    if not name:
        return {}
    files = community.version_files(name, [(row[1], row[2]) for row in rows if row[0] == "version" and len(row) == 3])
    files = [replace(file, is_unfinished=["unfinished", f".{file.name}"] in rows) for file in files]
    updater = Updater(name=name, kind=COMMUNITY, version=community.version_of(name, files), version_files=files)
    for row in rows:
        if len(row) == 3 and row[0] == "installed":
            updater = replace(updater, version=row[1][:64], package=row[2][:64])
    found = Found(updater, community.UPDATE, is_fit=True)
    if why := unfit or community.obstacle(command):
        found = _unfit(found, why)
    return {name: found}


def _of_owner(path: str, unfit: str, rows: list[list[str]]) -> Found:
    stem = PurePosixPath(path).name.lower().removesuffix(".sh")
    updater = Updater(name=re.sub(r"[^a-z0-9._+-]", "-", stem)[:60], kind=OWN)
    for row in rows:
        if len(row) >= 4 and row[:2] == ["told", path]:
            updater = _with_versions(updater, row[2], row[3], row[4:])
    found = Found(updater, path, is_fit=True)
    return _unfit(found, unfit) if unfit else found


def _with_versions(updater: Updater, program: str, code: str, lines: list[str]) -> Updater:
    """Add what the owner's program has printed; without a ``code`` it has not run, and ``lines`` say why."""
    if not code:
        return replace(updater, problem=f"{program} cannot run: {''.join(lines)}."[:1024])
    versions = version_output.read(lines)
    if code == "0":
        problem = f"{program} {versions.problem}" if versions.problem else ""
        return replace(updater, version=versions.installed, newest=versions.newest, problem=problem[:1024])
    why = "it did not end within 30 seconds" if code in _TIMED_OUT else f"its exit code is {code}"
    # It may have failed only when it asked the internet for the newest version.
    return replace(updater, version=versions.installed, problem=f"{program} has failed: {why}."[:1024])


def _unfit(found: Found, why: str) -> Found:
    updater = replace(found.updater, problem=f"{found.path} cannot run: {why}."[:1024])
    return Found(updater, found.path, is_fit=False)
