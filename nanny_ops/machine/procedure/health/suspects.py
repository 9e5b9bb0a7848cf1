"""Name the packages of a patch that may have broken a service, by what ties each of them to it."""

import re
from collections.abc import Iterable, Iterator, Mapping
from typing import NamedTuple

from nanny_ops.machine.procedure import shell, target_query
from nanny_ops.machine.procedure.health.baseline import Baseline
from nanny_ops.machine.procedure.target_query import Query
from nanny_ops.machine.targets.target import Target
from nanny_ops.protocol.patch_report import SavedEvidence, Suspect

#: Seconds to find the packages, paths that are looked up, lines of a stack trace that are read, and suspects.
SECONDS, MAX_PATHS, TRACE, MAX_SUSPECTS = 15, 20, 12, 32
#: Why a package is a suspect, the strongest reason first. Without an error of its own, a service more likely suffers
#: from another one than from what it loads.
REASONS = ("named", "unit", "logged", "configuration", "script", "runtime", "library", "neighbour")
_WITHOUT_CLUE = ("unit", "configuration", "script", "neighbour", "runtime", "library")
_PATH = re.compile(r"/(?:usr|etc|opt|srv|lib|var/www)/[A-Za-z0-9_./+@-]*[A-Za-z0-9_]")
#: A module or library in an error. If an update has removed its file, only its name leads to the package.
_MODULE = re.compile(
    r"(?:module named|module|from|such file --) '?([\w-]+)"
    r"|\b(?:lib)?([A-Za-z][\w+-]*?)[\d.-]*\.so\b|locate ([\w/]+)\.pm|\b([A-Z]\w+\\[A-Z]\w+)\\"
)
_OF_MODULE = re.compile(r"(?:(?:python3?|py3|php[\d.]*|node|ruby|perl)-|lib)(.+?)(?:-perl|[\d.-]*(?:t64)?)")
#: Packages whose errors have none of their paths, and how such an error is recognised.
BY_WORDS = {
    "tzdata": re.compile(r"time ?zone|zoneinfo", re.IGNORECASE),
    "ca-certificates": re.compile(r"certificate.verify.failed|local issuer cert|unknown authority", re.IGNORECASE),
    "libsqlite3-0": re.compile(r"sqlite3\.\w+Error|SQLITE_[A-Z]+|SQLite3::\w+Exception"),
}
#: For each runtime: how an error says that something was built for another version of it, and the runtime's packages.
_INTERPRETERS = {
    re.compile(sign): re.compile(names)
    for sign, names in (
        (
            r"NODE_MODULE_VERSION|different Node\.js version|did not self-register|symbol: _ZN(2v8|4node)|libnode\.so",
            r"nodejs\d*(-current|-lts-\w+)?|libnode\d+",
        ),
        (
            r"its virtual environment|built for cpython-|bad magic number in|undefined symbol: _?Py|libpython3",
            r"python3?(\.?\d+)?(-minimal|-base)?",
        ),
        (r"compiled with module API|require a PHP version", r"php[\d.]*(-common|-cli|-fpm)?"),
        (r"incompatible library version|libruby|Your Ruby version is", r"(lib)?ruby[\d.]*"),
        (r"Perl API version|perl binaries are mismatched", r"perl(-base)?"),
        (r"Unsupported class file major version|InaccessibleObjectException", r".*(jre|jdk)(-headless)?"),
    )
}
#: For each language: how its interpreter or one of its errors is recognised, and the names of its packages.
_RUNTIMES = {
    re.compile(sign): re.compile(names)
    for sign, names in (
        (r"python|gunicorn|Traceback \(most", r"(lib)?python3|py3-"),
        (r"php|PHP ", r"(libapache2-mod-)?php"),
        (r"/perl|\.pm line", r"(lib)?perl|.*-perl$"),
        (r"ruby|\.rb:\d", r"(lib)?ruby"),
        (r"/node\b|node:internal", r"(lib)?node"),
        (r"/java\b|\.java:\d", r"(open)?jdk|java-|.*-(jre|java)\b"),
    )
}


class Trail(NamedTuple):
    """The services in which the cause lies, others that may have a part in it, and the evidence that shows it."""

    units: list[str]
    neighbours: list[str]
    clue: SavedEvidence | None = None


def find(target: Target, baseline: Baseline, trail: Trail) -> list[Suspect]:
    """Return the suspects among the packages that a patch has changed, in one call into the target."""
    (answer,) = target_query.run_queries(target, [query(baseline.before.time, trail)])
    return rank(answer.output.splitlines() if answer.code is not None else [], baseline.packages, trail.clue)


def query(since: int, trail: Trail) -> Query:
    """Return the query for the packages along a trail; ``since`` is the time of the patch."""
    words = [*_paths(trail.clue), *(f"unit={name}" for name in trail.units)]
    words += [f"neighbour={name}" for name in trail.neighbours]
    return shell.query("owners", str(since), *words, seconds=SECONDS, max_output=48_000)


def rank(rows: Iterable[str], packages: Mapping[str, str], clue: SavedEvidence | None) -> list[Suspect]:
    """Return the changed packages that the rows of ``owners.sh`` or the clue lead to, the likeliest first."""
    changed = {name.partition(":")[0]: name for name in packages}
    line = clue.line if clue else ""
    modules = {_folded("".join(match)) for match in _MODULE.findall(line)}
    missed = [name for name in changed if (of := _OF_MODULE.fullmatch(name)) and _folded(of[1]) in modules]
    missed += [name for name, sign in BY_WORDS.items() if name in changed and sign.search(line)]
    # Such an error often has several lines, of which the decisive one is only the first.
    text = clue.text if clue else ""
    outgrown = [names for sign, names in _INTERPRETERS.items() if sign.search(text)]
    missed += [name for name in changed if any(names.fullmatch(name) for names in outgrown)]
    pairs = [(why, value) for why, _, value in (row.partition(" ") for row in rows)]
    if missed:  # a path in such an error is only the place at which the module or the data was needed
        pairs = [("logged" if why == "named" else why, value) for why, value in pairs]
    pairs += [("named", name) for name in missed]
    seen = " ".join([text, *(value for why, value in pairs if why == "program")])
    languages = [names for sign, names in _RUNTIMES.items() if sign.search(seen)]
    of_language = [name for name in changed if any(names.match(name) for names in languages)]
    pairs += [("runtime", name) for name in sorted(of_language, key=is_interpreter, reverse=True)]
    found: dict[str, Suspect] = {}
    for why in REASONS if clue else _WITHOUT_CLUE:
        for name in (changed[owner] for reason, owner in pairs if reason == why and owner in changed):
            found.setdefault(name, Suspect(name=name[:255], version=packages[name][:255], why=why))
    return list(found.values())[:MAX_SUSPECTS]


def is_interpreter(package: str) -> bool:
    """Return whether a package has the program or the core library of a language."""
    return any(names.fullmatch(package) for names in _INTERPRETERS.values())


def _paths(clue: SavedEvidence | None) -> Iterator[str]:
    """Yield the paths in the decisive line, and those in the stack trace around it, as arguments of ``owners.sh``."""
    if clue is None:
        return
    lines = [line.strip() for line in clue.text.splitlines()]
    at = max((number for number, line in enumerate(lines) if line.startswith(clue.line)), default=0)
    near = [*reversed(lines[max(0, at - TRACE) : at]), *lines[at : at + TRACE]]
    for why, text in (("named", clue.line), ("logged", " ".join(near))):
        yield from (f"{why}={path}" for path in list(dict.fromkeys(_PATH.findall(text)))[:MAX_PATHS] if not path[255:])


def _folded(name: str) -> str:
    return re.sub(r"[^a-z0-9]", "", name.lower())
