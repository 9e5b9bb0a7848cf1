"""Whether a person has typed this command at a shell's prompt. In doubt the answer is no: a script must never block.

A terminal proves nothing, since a script that is started from one has it too. But only an interactive shell makes each
command the leader of the foreground process group. Behind ``pct exec`` or ``ssh -t`` the shell cannot be seen.
A function of that shell, and some other scripts, leave no trace; so the question has a time limit.
"""

import os
import resource
import stat
import sys
from dataclasses import dataclass
from itertools import pairwise
from pathlib import Path, PurePath

#: Set by ``nanny-ops-admin``, which can see the shell, for the command that it starts as a service.
VARIABLE = "TYPED_BY_PERSON"
SHELLS = frozenset({"bash", "zsh", "fish", "dash", "ash", "sh", "ksh", "mksh", "tcsh", "csh"})
#: Options of a shell whose value is no script.
WITH_VALUE = frozenset({"--rcfile", "--init-file", "-o", "-O"})
#: A shell keeps its own files at this descriptor and above.
FIRST_OWN_DESCRIPTOR = 10
#: Children that have ended before this program began were those of a shell that has replaced itself with it.
_HAD_CHILDREN = resource.getrusage(resource.RUSAGE_CHILDREN).ru_minflt > 0


@dataclass(frozen=True)
class Process:
    """A process as ``/proc`` shows it."""

    folder: Path
    name: str
    parent: int
    leads_foreground: bool

    @classmethod
    def read(cls, pid: int) -> "Process":
        """Return a process. Raises OSError."""
        folder = Path("/proc", str(pid))
        name, _, rest = (folder / "stat").read_text(errors="replace").partition("(")[2].rpartition(")")
        _, parent, group, _, _, foreground, *_ = rest.split()
        return cls(folder, name, int(parent), pid == int(group) == int(foreground))

    def words(self, file: str) -> list[str]:
        """Return the entries of ``cmdline`` or ``environ``. Raises OSError."""
        return os.fsdecode((self.folder / file).read_bytes()).rstrip("\0").split("\0")

    def environment(self) -> dict[str, str]:
        """Return the variables with which it has started, in their order. Raises OSError."""
        return {name: value for name, _, value in (word.partition("=") for word in self.words("environ"))}

    def runs(self, program: str) -> bool:
        """Return whether that is its program, or the script of its interpreter."""
        words = [word for word in self.words("cmdline") if not word.startswith("-")]
        return PurePath(program).name in {PurePath(word).name for word in words[:2]}


def is_person() -> bool:
    """Return whether a person has typed this command, and can see and answer a question."""
    if not all(stream is not None and stream.isatty() for stream in (sys.stdin, sys.stderr)):
        return False
    return os.environ.get(VARIABLE) == "1" or (not _HAD_CHILDREN and was_typed(os.getpid()))


def was_typed(pid: int) -> bool:
    """Return whether an interactive shell has started a process, directly or through sudo."""
    try:
        job = Process.read(pid)
        parent = Process.read(job.parent)
        if parent.name == "sudo" and not job.runs(os.environ.get("SUDO_COMMAND", "").partition(" ")[0]):
            return False
        while parent.name == "sudo":
            job, parent = parent, Process.read(parent.parent)
        if not (job.leads_foreground and _is_interactive(parent)):
            return False
        return not (_has_replaced_script(job, parent) or _is_sourcing(parent))
    except OSError:  # no /proc, or a parent outside this container or of another user
        return False


def _is_interactive(shell: Process) -> bool:
    words = shell.words("cmdline")
    for before, word in pairwise(words):
        if not word.startswith("-") and before not in WITH_VALUE:  # a script, or the text of -c
            return False
    return shell.name in SHELLS


def _is_sourcing(shell: Process) -> bool:
    """Look for a sourced file, which zsh and dash keep open; bash reads it at once."""
    if shell.name not in {"zsh", "dash"}:
        return False
    for link in (shell.folder / "fd").iterdir():
        if int(link.name) >= FIRST_OWN_DESCRIPTOR and not link.lstat().st_mode & stat.S_IWUSR:
            file = link.readlink()
            if file.is_file() and file.suffix != ".zwc":  # the compiled functions of zsh stay open
                return True
    return False


def _has_replaced_script(job: Process, shell: Process) -> bool:
    """Look for traces of ``exec``, which ``bash -c`` also uses for its last command."""
    if not (job.folder / "cwd").samefile(shell.folder / "cwd"):
        return True
    own, inherited = job.environment(), shell.environment()
    # bash and zsh name each command in "_". A shell in between leaves its own name there, or another order.
    if shell.name not in {"bash", "zsh"}:
        return own.get("_", "") not in {"", inherited.get("_")}
    if "_" not in own or not job.runs(own["_"]):
        return True
    if shell.name == "bash":
        return list(own)[-1] != "_"
    return [name for name in own if name in inherited] != [name for name in inherited if name in own]


if __name__ == "__main__":
    sys.exit(0 if was_typed(os.getppid()) else 1)
