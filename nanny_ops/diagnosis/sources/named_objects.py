"""Check what a log line names: paths, users, servers, and the interpreter of a Python environment."""

import re
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import PurePosixPath

from nanny_ops.diagnosis import catalogue
from nanny_ops.diagnosis.sources import error_causes, local_servers
from nanny_ops.diagnosis.sources.counters import extract
from nanny_ops.diagnosis.sources.log_line import LogLine
from nanny_ops.diagnosis.sources.unit_table import Unit, is_failing
from nanny_ops.diagnosis.survey import Output, Survey, Unchecked
from nanny_ops.errors import CommandRefused

MAX_PATHS = 3
#: Not /tmp, of which a service may have its own, and not the paths of URLs.
_PATH = re.compile(r"(?<![\w./-])/(?:etc|var|usr|opt|srv|run|home|mnt|media|data|lib|bin|sbin|root|dev)/[\w.@+/-]*\w")
#: Where systemd assembles the file system of a unit with a sandbox.
_SANDBOX = re.compile(r"/run/systemd/(?:unit-root|mount-rootfs)(?=/)")
_ABSENT = re.compile(error_causes.ABSENT, re.IGNORECASE)
_DENIED = re.compile(error_causes.DENIED, re.IGNORECASE)
#: The place in a script at which an error arose.
_LOCATION = re.compile(r" (?:in|at) /\S+(?: on)? line \d+| in /\S+:\d+|/\S+: (?:line )?\d+: ")
_ANY_PATH = re.compile(r"(?<![\w./-])/[\w.@+/-]*\w")
#: Programs, libraries, accounts and the folders that all programs share.
_SYSTEM = re.compile(
    r"/|/(?:etc|var|usr|opt|srv|run|home|mnt|media|root|dev|boot|tmp)|/usr/(?:local|share|local/(?:etc|lib|share|s?bin))"
    r"|/var/(?:log|lib|run|cache|spool|tmp|lock)|(?:/usr)?/(?:s?bin|lib(?:32|64|exec)?)(?:/.*)?"
    r"|/etc/(?:g?shadow|passwd|group|sudoers.*|ssh|ssl|systemd|cron[^/]*)"
)
_WRITES = re.compile(r"(?i)writ|creat|\bsav(?:e|ing)\b|mkdir|bind|connect|append|lock|\.log\b|\.pid\b")
_USER = r"""(?i)(?:getpwnam\(|unknown user|invalid user|no such user|bad user name|uid for user)[ :'"]*([a-z_][\w-]*)"""


@dataclass(frozen=True)
class Check:
    """A ``fault`` confirms what the line says; ``facts`` only describe; ``server`` is a needed unit that is down."""

    fault: str = ""
    facts: str = ""
    server: str = ""


@dataclass(frozen=True)
class _File:
    path: str
    kind: str
    owner: str
    group: str
    mode: str

    def __str__(self) -> str:
        return f"{self.path} belongs to {self.owner}:{self.group} with mode {self.mode}"

    def grants(self, user: str, groups: Sequence[str], bit: int) -> bool:
        return bool(int(self.mode, 8) >> (6 if user == self.owner else 3 if self.group in groups else 0) & bit)


def is_plain(path: str) -> bool:
    """Return whether a path from a machine can stand in a command as it is."""
    return bool(re.fullmatch(r"/[\w@+./-]{1,200}", path, re.ASCII)) and ".." not in path


def may_read(survey: Survey, path: str) -> bool:
    """Return whether the catalogue lets a command read a file."""
    try:
        catalogue.parse(f"cat {path}", survey.scope)
    except CommandRefused:
        return False
    return True


def belongs_to_system(path: str) -> bool:
    """Return whether it would weaken the system to open a path to a service's user."""
    return bool(_SYSTEM.fullmatch(path))


def denied_path(text: str) -> str:
    """Return the path that a message ties to a denial; the others are of programs that pass the error on."""
    text = _LOCATION.sub(" ", text.partition(", client: ")[0])
    if not (denial := _DENIED.search(text)):
        return ""
    before, after = text[: denial.start()], text[denial.end() :]
    following = next(iter(_ANY_PATH.findall(after)), "")
    if re.match(r"""(?i)(?:: permission denied)?(?:[:,]| @ \w+ -) (?:\w+ ['"]|['"])?/""", after):
        return following
    before = re.sub(r"/\S*bin/[\w.-]+: (?=\S)", "", before)  # a program that introduces its own message
    return next(reversed(_ANY_PATH.findall(before)), following)


def check(survey: Survey, unit: Unit, user: str, text: str, journal: Sequence[LogLine]) -> Check:
    """Compare a service's decisive line with the machine; all commands are requested in one step."""
    text = _SANDBOX.sub("", text.partition(", client: ")[0])
    paths = _PATH.findall(denied_path(text) if _DENIED.search(text) else text if _ABSENT.search(text) else "")
    if unit.get("ExecMainStatus") == "200":
        paths += _PATH.findall(unit.get("WorkingDirectory", ""))
    paths = [path for path in dict.fromkeys(paths) if is_plain(path)][-MAX_PATHS:]
    stats = _stat(survey, paths) if paths else None
    name = extract(_USER, text) or user
    account = (
        survey.run(f"id {name}")
        if re.fullmatch(r"\w[\w.-]*", name, re.ASCII) and (paths or "user" in text.lower() or name != user)
        else None
    )
    interpreter = _interpreter(survey, unit, journal) if is_failing(unit) else ""
    if account and "no such user" in account.text.replace("unknown user", "no such user"):
        return Check(fault=f"The user {name} does not exist")
    if interpreter:
        return Check(fault=interpreter)
    groups = re.findall(r"\(([^)]+)\)", account.text.partition("gid=")[2]) if account else []
    checks = [_check_path(path, stats, text, user if groups else "", groups) for path in paths if stats]
    with suppress(Unchecked):
        checks.insert(0, _check_server(survey, unit, text))
    facts = "; ".join(item.facts for item in checks if item.facts)
    return next((item for item in checks if item.fault), Check(facts=facts))


def _stat(survey: Survey, paths: Sequence[str]) -> Output:
    every = dict.fromkeys(str(part) for path in paths for part in (*PurePosixPath(path).parents[:-1][:12], path))
    return survey.run(f"stat -L -c '%n|%F|%U|%G|%a' {' '.join(every)}; stat -c %N {' '.join(paths)}")


def _check_path(path: str, stats: Output, text: str, user: str, groups: Sequence[str]) -> Check:
    files = {row[0]: _File(*row) for row in stats.findall(r"^(/[^|\n]*)\|([^|\n]*)\|([^|\n]*)\|([^|\n]*)\|([0-7]+)$")}
    folders = [files[str(folder)] for folder in reversed(PurePosixPath(path).parents) if str(folder) in files]
    if not stats.ran or not (files or "No such file" in stats.text):
        return Check()
    if path not in files and _ABSENT.search(text):
        target = extract(rf"^'?{re.escape(path)}'? -> '?([^'\n]*)", stats.text)
        nearest = f"; the nearest folder that does is {folders[-1].path}" if folders else ""
        return Check(
            fault=f"{path} is a link to {target}, which is gone" if target else f"{path} does not exist{nearest}"
        )
    if path in files and re.search("(?i)failed to execute|EXEC spawning", text):
        if _ABSENT.search(text):
            return Check(fault=f"{path} exists, so it is the interpreter in its first line that is missing")
        if not int(files[path].mode, 8) & 0o111:
            return Check(fault=f"{files[path]}, so nobody may execute it")
    last = files.get(path) or next(reversed(folders), None)
    if user not in {"", "root"} and _DENIED.search(text) and last:
        if closed := next((folder for folder in folders if not folder.grants(user, groups, 1)), None):
            return _refusal(closed, user, "enter", path)
        writes = bool(_WRITES.search(text)) or path not in files
        if not last.grants(user, groups, 2 if writes else 4):
            return _refusal(last, user, "write to" if writes else "read", path)
    return Check(facts=str(last or ""))


def _refusal(file: _File, user: str, verb: str, path: str) -> Check:
    if re.fullmatch(r"/home/[^/]+", file.path) and file.owner != user:
        return Check(
            fault=f"{file}, so the user {user} may not {verb} it, and needs its files outside that home folder"
        )
    if not belongs_to_system(file.path):
        return Check(fault=f"{file}, so the user {user} may not {verb} it")
    kept = f"{file.path} is part of the system and must keep the distribution's permissions"
    return Check(fault=f"The user {user} needs a path of its own for {path}, since {kept}")


def _check_server(survey: Survey, unit: Unit, text: str) -> Check:
    """Check the server that a line names by its address or its product. Raises Unchecked."""
    if not re.search(r"(?i)refused|no such file|connect|gone away", text):
        return Check()
    given = local_servers.server_in(text)
    usual = (
        ("localhost", port) for port, names in error_causes.PRODUCTS.items() if re.search(names, text, re.IGNORECASE)
    )
    address = given or next(usual, None)
    if not address or re.search(r"(?i)\bbind|listen", text) or not local_servers.is_local(survey, address):
        return Check()
    if local_servers.listens(survey, address):
        return Check()
    server = local_servers.idle_server(survey, address)
    if server and server["Id"] != unit["Id"]:
        state = " and ".join(filter(None, (server["ActiveState"], server.get("UnitFileState"))))
        return Check(fault=f"{server['Id']} is {state}", server=server["Id"])
    others = ", ".join(map(local_servers.written, local_servers.instead(survey, address)))
    absent = f"Nothing listens on {local_servers.written(address)}"
    if others:
        absent += f", but something does on {others}"
    return Check(facts=absent if given else "")


def _interpreter(survey: Survey, unit: Unit, journal: Sequence[LogLine]) -> str:
    """Return what is wrong with the Python environment that a service starts in, if it has one."""
    texts = " ".join([unit.get("ExecStart", ""), *(line.text for line in journal)])
    found = re.findall(r"(/[\w.@+/-]+?)/(?:bin/[\w.-]+|lib/python3)", texts)
    folder = next((path for path in found if is_plain(path) and path not in {"/usr", "/usr/local"}), "")
    if not folder:
        return ""
    python = f"{folder}/bin/python3"
    output = survey.run(f"ls -d {folder}/lib/python3*; readlink -f {python}; stat -L -c %F {python}")
    made = output.findall(r"^/\S+/lib/python(3\.\d+)$") if output.whole else []
    current = extract(r"^/\S+/bin/python(3\.\d+)$", output.text)
    if made and not output.findall("^regular file$"):
        return f"The Python environment {folder} was made for Python {made[-1]}, whose interpreter is gone"
    if made and current and current not in made:
        return f"The Python environment {folder} was made for Python {made[-1]}, but its interpreter is now {current}"
    return ""
