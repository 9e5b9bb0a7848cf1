"""Run the commands of an investigation on the files of a sealed guest.

The agent's own script cannot be used, since it opens absolute paths. The catalogue knows which words are paths.
"""

import glob
import re
from dataclasses import dataclass
from pathlib import Path

from nanny_ops.diagnosis.catalogue.lexer import Word
from nanny_ops.diagnosis.catalogue.pipeline import Pipeline, Stage
from nanny_ops.lab.guests.sealed import system
from nanny_ops.lab.guests.simulated import SimulatedGuest
from nanny_ops.machine.run import run
from nanny_ops.protocol.diagnosis import CommandResult

#: These read only their input and the files that they are given, or are simulated. All others count as not installed.
_PROGRAMS = re.compile(
    "awk|cat|cut|date|df|dpkg|dpkg-query|find|grep|head|hostname|ls|profile|readlink|sed|sleep|sort|stat|tail|tr|uname"
    "|uniq|wc"
)
#: The lab's programs of a node.
_OF_PROXMOX = frozenset({"ha-manager", "pct", "pvecm", "pvesh", "pveversion", "qm"})
_PATH_TYPES = frozenset({"CERT", "DEVICE", "FILE", "INODE", "OPENED", "PATH", "TASKLOG", "TREE"})
#: The mode and the links in a line of ``ls -l``, and then owner and group, which are those of this host's user.
_OWNERS = re.compile(r"^([-dl][-rwxsStT]{9}\S* +\d+) +\S+ +\S+", re.MULTILINE)


@dataclass(frozen=True)
class Shell:
    """The commands of one guest; with ``proxmox``, the folder of the lab's ``pct``, the guest stands for a node."""

    guest: SimulatedGuest
    proxmox: Path | None = None

    def run(self, pipeline: Pipeline) -> CommandResult:
        """Return the result of a command line, without its ID and text."""
        if any("/proc/uptime" in stage.argv for stage in pipeline.stages):
            system.advance_counters(self.guest)
        output, code, problem = "", 0, ""
        for chain in _chains(pipeline):
            if chain[0].operator == ("&&" if code else "||"):
                continue
            if missing := [stage.argv[0] for stage in chain if not self._has(stage.argv[0])]:
                code, problem = 127, f"{missing[0]} is not simulated."
                continue
            text, code = self._run_chain(chain, pipeline.seconds)
            output += text
        if code == 127 and not output:
            return CommandResult(id="", command="", status="missing", exit_code=code, error=problem)
        return CommandResult(id="", command="", output=output, exit_code=code, error=problem)

    def _has(self, program: str) -> bool:
        return bool(_PROGRAMS.fullmatch(program)) or (self.proxmox is not None and program in _OF_PROXMOX)

    def _run_chain(self, chain: list[Stage], seconds: int) -> tuple[str, int]:
        folders = filter(None, (self.proxmox, self.guest.directory / "bin"))
        environ = {"PATH": ":".join(map(str, folders)), "LC_ALL": "C", "TZ": "UTC"}
        text, errors, code = "", "", 0
        for stage in chain:
            done = run(self._argv(stage), stdin=text.encode(), timeout=seconds, env=environ, cwd=str(self.guest.rootfs))
            text = self._as_seen_inside(done.stdout)
            code = 124 if done.exit_code is None else done.exit_code
            if stage.redirect == "2>&1":
                text += self._as_seen_inside(done.stderr)
            elif not stage.redirect:
                errors += self._as_seen_inside(done.stderr)
        return text + errors, code

    def _argv(self, stage: Stage) -> list[str]:
        if stage.argv[0] == "profile":
            return [self.guest.rewrite(word.text) for word in stage.call()]
        argv = [text for word in stage.call() for text in self._expand(word)]
        if stage.argv[0] == "stat":
            return [re.sub("%[UG]", "root", re.sub("%[ug]", "0", text)) for text in argv]
        return argv

    def _expand(self, word: Word) -> list[str]:
        if word.type not in _PATH_TYPES:
            return [word.text]
        root, relative = self.guest.rootfs, word.text.lstrip("/")
        found = sorted(glob.glob(relative, root_dir=root)) if word.glob else []  # noqa: PTH207  it skips hidden files
        return [f"{root}/{name}" for name in found or [relative]]

    def _as_seen_inside(self, output: bytes) -> str:
        return _OWNERS.sub(r"\1 root root", output.decode(errors="replace").replace(str(self.guest.rootfs), ""))


def _chains(pipeline: Pipeline) -> list[list[Stage]]:
    """Return the groups of stages that are joined by pipes."""
    chains: list[list[Stage]] = []
    for stage in pipeline.stages:
        if stage.operator != "|":
            chains.append([])
        chains[-1].append(stage)
    return chains
