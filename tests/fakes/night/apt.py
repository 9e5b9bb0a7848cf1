"""What the patch script for apt does and prints in a simulated guest; ``patch_scripts/apt.sh`` is the original."""

import asyncio
import hashlib
import json
import zlib
from collections.abc import Sequence
from dataclasses import dataclass, field
from fnmatch import fnmatchcase
from typing import Any

from tests.fakes.night import health
from tests.fakes.night.guest import INIT, KERNEL, LIBRARY, MODULES, NEW, Harm, Inside, Run, Trait

#: Seconds to refresh the indexes, to download, and to unpack or configure one package.
REFRESH, DOWNLOAD, PER_PACKAGE = 6, 10, 5
REPOSITORY = "http://deb.debian.org/debian trixie"
UNRESOLVED = "Temporary failure resolving 'deb.debian.org'"
#: The options that the story tells.
_TOLD = ("--dry-run", "--exclude", "--only", "--repair")


class _Exit(Exception):
    """The script ends."""


@dataclass
class Apt:
    """One run of the script; ``script`` is its text, which tells what this release of it can do."""

    guest: Inside
    run: Run
    script: bytes
    arguments: Sequence[str]
    changed: list[str] = field(default_factory=list)

    def __post_init__(self) -> None:
        self._found = dict(self.guest.disk.versions)

    async def main(self) -> None:
        try:
            await self._steps()
        except _Exit:
            if self.run.code or not self._has("dry-run"):
                options = [word for word in self.arguments if word.startswith(_TOLD)]
                command = " ".join(["apt.sh", *options])
                self.guest.stage.tell(f"{self.guest.name}: {command} exits with {self.run.code}")

    async def _steps(self) -> None:
        is_dry = self._has("dry-run")
        self._note("system", id="debian", version="13", name="Debian GNU/Linux 13 (trixie)", support_end="")
        self._note("profile", stage="before", rows=health.profile(self.guest))
        if self.guest.application in self.guest.disk.versions:
            self._note("updaters")
        if not is_dry:
            self.guest.approached.set()
            await self._check_damage()
        await self._refresh()
        plan = self._plan()
        if is_dry:
            self._finish_dry_run(plan)
        if plan:
            await self._download(plan)
            await self._install(plan)
        self._report_stuck()
        self._report_state(may_restart=not self._damage())
        self._exit(0, "", self.changed)

    async def _check_damage(self) -> None:
        damage = self._damage()
        if not damage:
            return
        if self._goes_on():
            return
        if not self._has("repair"):
            self._note("interrupted", what=damage, repaired=False)
            self._quarantine(damage, [])
        self._note_if_known("changed")
        await self._configure()
        self._note("interrupted", what=damage, repaired=not self._damage())
        if self._damage():
            self._note("ended", how="quarantined")
            self._exit(6, f"dpkg was interrupted, and the repair failed: {self._damage()}. See 'dpkg --audit'.", [])

    async def _refresh(self) -> None:
        await asyncio.sleep(REFRESH)
        if not (self.guest.has_network and self.guest.resolves()):
            self._print(f"Err:1 {REPOSITORY} InRelease\n  {UNRESOLVED}")
            self._note("not_refreshed", repository=f"{REPOSITORY} ({UNRESOLVED})")
            self._note_if_known("no_network")
            self._exit(100, f"the package indexes could not be refreshed: {REPOSITORY} ({UNRESOLVED})", [])

    def _plan(self) -> list[str]:
        plan = []
        for name, version in self.guest.packages.items():
            if version == self.guest.offered.get(name, version):
                continue
            if why := self._why_left(name):
                self._leave(name, why)
                continue
            plan.append(name)
            if self._has("versions") and f"{name}={self._newest(name)}" not in self._list("versions"):
                self._note("untested", name=name)
        return plan

    def _why_left(self, name: str) -> str:
        if any(fnmatchcase(name, pattern) for pattern in self._list("exclude")):
            return "excluded"
        if self._has("only") and name not in self._list("only"):
            return "not_selected"
        if not self._has("versions") or f"{name}={self._newest(name)}" in self._list("versions"):
            return ""
        if {name, "*"}.isdisjoint(self._list("untested")):
            return "newer_than_tested"
        return "" if self._list("if-untested") in ([], ["install"]) else "untested"

    def _finish_dry_run(self, plan: list[str]) -> None:
        damage = "" if self._goes_on() else self._damage()
        if damage:
            self._note("interrupted", what=damage, repaired=False)
        self._report_stuck()
        self._report_state(may_restart=False)
        if damage and not self._has("repair"):
            self._quarantine(damage, plan)
        self._exit(0, "", plan)

    async def _download(self, plan: list[str]) -> None:
        await asyncio.sleep(max(DOWNLOAD, self.guest.patch_seconds - REFRESH - 2 * PER_PACKAGE * len(plan)))
        if self.guest.resolves():
            return
        for name in plan:
            self._leave(name, "not_fetched")
        self._note_if_known("no_network")
        self._report_state(may_restart=b"no_network" not in self.script)
        self._note("ended", how="partial")
        missing = ", ".join(f"{name} {self._newest(name)} ({UNRESOLVED})" for name in plan)
        self._exit(4, f"done, but not downloaded, so not installed: {missing}", [])

    async def _install(self, plan: list[str]) -> None:
        if plan == [self.guest.harmful]:
            self.guest.has_clear_cause = True
        for name in plan:
            self.guest.unpack(name, self.guest.offered[name])
            self.changed.append(name)
            await asyncio.sleep(PER_PACKAGE)
        await self._configure()
        if self._damage() and self.guest.harmful in plan:
            await self._stop_at(self.guest.harmful)

    async def _stop_at(self, name: str) -> None:
        """End a run in which the script of a package has failed."""
        if self._has("put-back") and self.guest.has_old_versions:
            self._note("changed")
            self.guest.unpack(name, self._found[name])
            self.changed.remove(name)
            await self._configure()
        else:
            self._note("interrupted", what=self._damage(), repaired=False)
        if b"--put-back" in self.script:
            self._leave(name, "failed")
        self._report_state(may_restart=False)
        self._note("failed", name=name, version="", line=f"Setting up {name} ({NEW}) ...")
        self._note("failed", name=name, version="", line="Error: no such table: settings", decisive=True)
        cause = f"dpkg: error processing package {name} (--configure)"
        self._exit(100, f"apt-get ended with exit code 100: {cause}.", self.changed)

    async def _configure(self) -> None:
        """Configure what is unpacked; the script of a service's package restarts it."""
        guest = self.guest
        for name in list(guest.disk.unfinished):
            await asyncio.sleep(PER_PACKAGE)
            if name == guest.harmful and guest.suffers(Harm.DPKG_STOPS, guest.disk.versions):
                guest.disk.unfinished[name] = "half-configured"
                continue
            del guest.disk.unfinished[name]
            if name == guest.package:
                guest.start_service(guest.stage.seconds())
                guest.needs_restart = Trait.NEEDS_RESTART in guest.traits

    def _report_state(self, *, may_restart: bool) -> None:
        guest, versions = self.guest, self.guest.disk.versions
        replaced = [name for name in (LIBRARY, *MODULES) if guest.service_has.get(name) != versions.get(name)]
        if replaced and not guest.service_has_failed:
            if may_restart and self._has("restart-services"):
                guest.start_service(guest.stage.seconds())
                self._note("restarted", name=guest.unit)
            else:
                self._note("service", name=guest.unit, why="", packages=" ".join(replaced))
        if not self._has("dry-run"):
            self._note("profile", stage="after", rows=health.profile(guest))
        why = []
        if guest.booted_with[INIT] != versions[INIT]:
            self._note("service", name="init", why="", packages=INIT)
            why.append("init uses files that were replaced")
        if KERNEL in versions:
            self._note("kernel", running=guest.booted_with[KERNEL], newest=versions[KERNEL])
            if guest.booted_with[KERNEL] != versions[KERNEL]:
                why.append(f"the running kernel is {guest.booted_with[KERNEL]}, the next boot uses {versions[KERNEL]}")
        self._note("reboot", required=bool(why), why=why)
        if self._has("inventory"):
            self._report_inventory()

    def _report_inventory(self) -> None:
        rows = [f"{name} {_published(name, version)} amd64 - - - " for name, version in self.guest.packages.items()]
        digest = hashlib.sha256(repr(rows).encode()).hexdigest()
        if [digest] != self._list("inventory"):
            self._note("installed", rows=rows)
        system = {"manager": "apt", "architecture": "amd64", "kernel": "6.12", "processes_read": True}
        self._note("inventory", digest=digest, count=len(rows), in_container=self.guest.entry.kind == "lxc", **system)

    def _goes_on(self) -> bool:
        """Return whether it goes on beside a package that an earlier run has left half configured."""
        states = self.guest.disk.unfinished
        is_excluded = all(self._why_left(name) == "excluded" for name in states)
        return b"--put-back" in self.script and set(states.values()) == {"half-configured"} and is_excluded

    def _report_stuck(self) -> None:
        if self._goes_on():
            self._note("interrupted", what=self._damage(), repaired=False, known=True)
            self._note("warning", text=f"dpkg has not finished {self._damage()}. The other updates go on.")

    def _note_if_known(self, kind: str) -> None:
        """Print a note that the script of 0.4.0 lacks."""
        if f"note {kind}".encode() in self.script:
            self._note(kind)

    def _damage(self) -> str:
        return ", ".join(f"{name} ({state})" for name, state in self.guest.disk.unfinished.items())

    def _quarantine(self, damage: str, listed: list[str]) -> None:
        self._note("ended", how="quarantined")
        advice = "No package can be upgraded before 'dpkg --configure -a' has run; order with --repair to run it."
        self._exit(6, f"dpkg was interrupted: {damage}. {advice}", listed)

    def _leave(self, name: str, why: str) -> None:
        self._note("left", **self._update_of(name), why=why, security=name == LIBRARY)

    def _newest(self, name: str) -> str:
        return _published(name, self.guest.offered[name])

    def _update_of(self, name: str) -> dict[str, str]:
        return {"name": name, "old_version": _published(name, self._found[name]), "version": self._newest(name)}

    def _has(self, option: str) -> bool:
        return any(word.partition("=")[0] == f"--{option}" for word in self.arguments)

    def _list(self, option: str) -> list[str]:
        values = [word.partition("=")[2] for word in self.arguments if word.startswith(f"--{option}=")]
        return [item for value in values for item in value.split(",") if item]

    def _note(self, kind: str, /, **fields: Any) -> None:
        self._print("nanny-note " + json.dumps({"kind": kind, **fields}))

    def _print(self, line: str) -> None:
        self.run.stdout += f"{line}\n".encode()

    def _exit(self, code: int, reason: str, listed: list[str]) -> None:
        change = {"action": "upgrade", "repository": "trixie", "size": 400_000}
        self._print(json.dumps([{**self._update_of(name), "security": name == LIBRARY, **change} for name in listed]))
        if reason:
            self.run.stderr += f"apt.sh: {reason}\n".encode()
        self.run.code = code
        raise _Exit


def _published(name: str, version: str) -> str:
    """Return a version as apt shows it. As in Debian, only the packages of one source have the same."""
    return f"{version}-{zlib.crc32(name.encode()) % 1000}"
