"""What the patch script for apt does and prints in a simulated guest; ``patch_scripts/apt.sh`` is the original.

``tests/integration/test_night_apt.py`` compares the two.
"""

import asyncio
import hashlib
import json
import re
from collections.abc import Sequence
from dataclasses import dataclass, field
from fnmatch import fnmatchcase
from typing import Any

from tests.fakes.night import health, saved
from tests.fakes.night.guest import INIT, KERNEL, LIBRARY, MODULES, NEW, OLD, Harm, Inside, Phase, Run, Trait
from tests.fakes.night.hindrance import NEW_CODEC, OLD_CODEC, OUTAGE, RELEASE, SERVER, TOOL, Hindrance
from tests.fakes.night.saved import plain, published

#: Seconds to refresh the indexes, to download, and to unpack or configure one package.
REFRESH, DOWNLOAD, PER_PACKAGE = 6, 10, 5
REPOSITORY = "http://deb.debian.org/debian trixie"
UNRESOLVED = "Temporary failure resolving 'deb.debian.org'"
UNAVAILABLE, NOT_FOUND = "503 Service Unavailable", "404 Not Found"
DEAD_REPOSITORY = f"http://vendor.example.test/apt stable ({NOT_FOUND})"
HOOK_FAILURE = "Failure running script /usr/bin/apt-listbugs apt"
NOT_BACK = "a service did not start again after its restart"
#: The options that the story tells.
_TOLD = ("--dry-run", "--exclude", "--only", "--repair", "--downgrade=")


class _Exit(Exception):
    """The script ends."""


@dataclass
class Apt:
    """One run of the script; ``script`` is its text."""

    guest: Inside
    run: Run
    script: bytes
    arguments: Sequence[str]
    changed: list[str] = field(default_factory=list)
    #: What was not done, for the exit code 4.
    partly: list[str] = field(default_factory=list)

    def __post_init__(self) -> None:
        self._found = dict(self.guest.disk.versions)
        #: The versions that a downgrade installs in place of the newest.
        self._wanted: dict[str, str] = {}

    async def main(self) -> None:
        try:
            await self._steps()
        except _Exit:
            if self.run.code or not self._has("dry-run"):
                options = [re.sub(r"=\w{64}$", "", word) for word in self.arguments if word.startswith(_TOLD)]
                command = " ".join(["apt.sh", *options])
                self.guest.stage.tell(f"{self.guest.name}: {command} exits with {self.run.code}")

    async def _steps(self) -> None:
        is_dry = self._has("dry-run")
        self._note("system", id="debian", version="13", name="Debian GNU/Linux 13 (trixie)", support_end="")
        self._note("profile", stage="before", rows=health.profile(self.guest))
        if self.guest.application in self.guest.disk.versions:
            self._note("updaters")
        if self._has("downgrade"):
            await self._downgrade()
        if not is_dry:
            self.guest.has_reached[Phase.PATCH].set()
            await self._check_damage()
        await self._refresh()
        plan = self._plan()
        self._check_room(plan)
        if self._has("save-packages"):  # a package that only comes along is in no note
            self._save({name: self._newest(name) for name in plan if name != self.guest.addition})
        if is_dry:
            self._finish_dry_run(plan)
        if plan:
            plan = self._ask_hook(await self._download(plan))
        if plan:
            await self._install(plan)
        self._report_stuck()
        self._report_state(may_restart=not self._damage())
        self._finish(self.changed)

    async def _downgrade(self) -> None:
        """Do what ``downgrade.sh`` does; with the versions swapped, that installs an update again."""
        disk = self.guest.disk
        asked = {name: (plain(now), plain(to)) for name, now, to, _ in (e.split("=") for e in self._list("downgrade"))}
        plan = [name for name, (_, to) in asked.items() if disk.versions.get(name, "") != to or name in disk.unfinished]
        if any(to < now for now, to in asked.values()):
            self.guest.downgraded_at.append(self.guest.stage.seconds())
            self.guest.has_reached[Phase.REPAIR].set()
        else:
            self.guest.has_reached[Phase.BISECTION].set()
        self._check_downgrade(asked, plan)
        self._check_dependencies(disk.versions | {name: to for name, (_, to) in asked.items()})
        self._check_room(plan)
        self._found |= {name: now for name, (now, _) in asked.items()}
        self._save({name: published(name, to) for name, (_, to) in asked.items()})
        disk.pins = sorted({*disk.pins, *((n, published(n, now)) for n, (now, to) in asked.items() if "" < to < now)})
        await asyncio.sleep(PER_PACKAGE)
        for name in plan:
            await self._unpack(name, asked[name][1])
        await self._configure()
        self._wanted = {name: to for name, (_, to) in asked.items()}
        for name, version in self.guest.packages.items():
            if version != (newest := self.guest.offered.get(name, version)):
                versions = {"old_version": published(name, version), "version": published(name, newest)}
                self._note("left", name=name, **versions, why="not_selected", security=name == LIBRARY)
        if not disk.unfinished.keys().isdisjoint(asked):
            self._note("interrupted", what=self._damage(), repaired=False, known=False)
            self._report_state(may_restart=False)
            self._exit(100, "the saved packages could not be installed.", plan)
        self._report_state(may_restart=not self._damage())
        self._finish(plan)

    def _check_downgrade(self, asked: dict[str, tuple[str, str]], plan: list[str]) -> None:
        disk = self.guest.disk
        for name in plan:
            if disk.versions.get(name, "") not in asked[name]:
                self._refuse("other_version", name, f"{name} has changed since the patch.")
            if asked[name][1] and (name, asked[name][1]) not in disk.saved:
                self._refuse("not_saved", name, f"{name} is no longer saved.")
        if not asked.keys() >= disk.unfinished.keys() and not self._has("repair"):
            self._note("interrupted", what=self._damage(), repaired=False)
            self._exit(6, f"dpkg has not finished other packages: {self._damage()}.", [])

    def _check_dependencies(self, versions: dict[str, str]) -> None:
        """Refuse versions with which apt would also install or remove the addition; empty means not installed."""
        guest = self.guest
        is_new, has_addition = versions[guest.package] != OLD, bool(versions.get(guest.addition))
        if guest.addition and is_new and not has_addition:
            obstacle = "apt-get cannot install these versions"
        elif Trait.SPLITS_PACKAGE in guest.traits and has_addition and not is_new:
            obstacle = f"apt-get would also remove {guest.addition}"
        else:
            return
        self._refuse("dependencies", "", f"{obstacle}. If those packages were updated too, take them back together.")

    def _check_room(self, plan: list[str]) -> None:
        if not (plan and self.guest.lacks_room()):
            return
        short = "/ has 0 MiB left, but 2 MiB are required for the downloads and new files"
        if self._has("dry-run"):
            self._note("warning", text=f"Not enough disk space for this upgrade: {short}.")
        else:
            self._note("ended", how="disk_full")
            self._exit(7, f"not enough disk space for this upgrade: {short}. Nothing was changed.", [])

    def _refuse(self, why: str, name: str, text: str) -> None:
        self._report_saved()
        self._note("refused", why=why, name=name, text=text)
        self._exit(9, f"nothing was changed: {text}", [])

    def _save(self, new_versions: dict[str, str]) -> None:
        """Save the versions that were found of the packages that are about to change."""
        disk = self.guest.disk
        for name, version in new_versions.items():
            old = self._found.get(name, "")
            row = {"name": name, "source": saved.source_of(name), "old_version": published(name, old)}
            row |= {"version": version, "origin": "distribution"}
            is_intact = name not in disk.unfinished and disk.versions.get(name, "") == old
            if name == KERNEL or not (is_intact or (name, old) in disk.saved):
                self._note("not_saved", **row, why="unsupported" if name == KERNEL else "unfinished")
            elif self._has("dry-run") or not old:
                self._note("saved", **row, sha256="")
            else:
                disk.saved.add((name, old))
                self._note("saved", **row, sha256=saved.checksum(name, old))

    def _report_saved(self) -> None:
        for name, version in sorted(self.guest.disk.saved):
            installed = published(name, self.guest.disk.versions.get(name, ""))
            self._note("saved_file", name=name, old_version=published(name, version), installed=installed)

    async def _unpack(self, name: str, version: str) -> None:
        """Unpack a version; without one, remove the package."""
        if version:
            self.guest.unpack(name, version)
        else:
            del self.guest.disk.versions[name]
        self.changed.append(name)
        await asyncio.sleep(PER_PACKAGE)

    async def _check_damage(self) -> None:
        damage = self._damage()
        if not damage:
            return
        if self._goes_on():
            return
        if not self._has("repair"):
            self._note("interrupted", what=damage, repaired=False)
            self._quarantine(damage, [])
        cut_off = [name for name, state in self.guest.disk.unfinished.items() if state == "unpacked"]
        self._note("changed")
        await self._configure()
        if self.guest.harmful in cut_off and self._damage():
            self._found |= {name: self.guest.disk.configured[name] for name in cut_off}
            self.changed += cut_off
            await self._stop_at(self.guest.harmful, is_repair=True)
        self._note("interrupted", what=damage, repaired=not self._damage())
        if self._damage():
            self._note("ended", how="quarantined")
            self._exit(6, f"dpkg was interrupted, and the repair failed: {self._damage()}. See 'dpkg --audit'.", [])

    async def _refresh(self) -> None:
        await asyncio.sleep(REFRESH)
        if not (self.guest.has_network and self.guest.resolves()):
            self._print(f"Err:1 {REPOSITORY} InRelease\n  {UNRESOLVED}")
            self._note("not_refreshed", repository=f"{REPOSITORY} ({UNRESOLVED})")
            self._note("no_network")
            self._exit(100, f"the package indexes could not be refreshed: {REPOSITORY} ({UNRESOLVED})", [])
        if self.guest.hindrance is Hindrance.DEAD_REPOSITORY:
            self._note("not_refreshed", repository=DEAD_REPOSITORY)
            self.partly.append(f"not refreshed, so their updates are unknown: {DEAD_REPOSITORY}")

    def _plan(self) -> list[str]:
        plan = []
        for name, version in self.guest.packages.items():
            if version == self.guest.offered.get(name, version):
                continue
            if why := self._why_left(name):
                self._leave(name, why)
            else:
                plan.append(name)
        if OLD_CODEC in self.guest.packages:
            plan = self._plan_release(plan)
        for name in plan:
            if name != OLD_CODEC and not self._is_tested(name):
                self._note("untested", name=name)
        if self.guest.addition and self.guest.package in plan and self.guest.addition not in self.guest.packages:
            plan.append(self.guest.addition)
        return plan

    def _plan_release(self, plan: list[str]) -> list[str]:
        """Return a plan with the removal that the release needs, or without the packages that are kept back."""
        waiting = [name for name in (RELEASE if self._has("replacements") else [SERVER]) if name in plan]
        needs = [name for name in RELEASE if name not in plan and name in self.guest.pending()]
        needs += [name for name in (OLD_CODEC, NEW_CODEC) if self._why_left(name) == "excluded"]
        if self._has("replacements") and not needs:
            if self.guest.hindrance is Hindrance.REMOVAL:
                objection = "which was installed by hand and has no successor"
            elif self._list("replacements") == ["leave"]:
                objection = "and no snapshot or backup could undo all of that"
            else:
                return [*plan, NEW_CODEC, OLD_CODEC]
            members = ", ".join(waiting)
            text = f"Not upgraded: {members}. That release would remove {OLD_CODEC}, {objection}."
            self._note("warning", code="replacement_left", subject=members, package=SERVER, text=text)
        for name in waiting:
            self._leave(name, "kept_back", needs=" ".join(needs), removes="" if needs else OLD_CODEC)
        return [name for name in plan if name not in waiting]

    def _is_tested(self, name: str) -> bool:
        return not self._has("versions") or f"{name}={self._newest(name)}" in self._list("versions")

    def _why_left(self, name: str) -> str:
        if any(fnmatchcase(name, pattern) for pattern in self._list("exclude")):
            return "excluded"
        if self._has("only") and name not in self._list("only"):
            return "not_selected"
        if self._is_tested(name):
            return ""
        installed = f"{name}={self._update_of(name)['old_version']}"
        is_due = any(entry.startswith(f"{name}=") and entry != installed for entry in self._list("versions"))
        if is_due and name not in self._list("untested"):
            return "" if self._list("if-gone") == ["install"] else "tested_gone"
        if {name, "*"}.isdisjoint(self._list("untested")):
            return "newer_than_tested"
        return "" if self._list("if-untested") == ["install"] else "untested"

    def _finish_dry_run(self, plan: list[str]) -> None:
        damage = "" if self._goes_on() else self._damage()
        if damage:
            self._note("interrupted", what=damage, repaired=False)
        self._report_stuck()
        self._report_state(may_restart=False)
        if damage and not self._has("repair"):
            self._quarantine(damage, plan)
        self._finish(plan)

    async def _download(self, plan: list[str]) -> list[str]:
        """Return the part of a plan that could be downloaded."""
        await asyncio.sleep(max(DOWNLOAD, self.guest.patch_seconds - REFRESH - 2 * PER_PACKAGE * len(plan)))
        errors = {name: error for name in plan if (error := self._download_error(name))}
        if not errors:
            return plan
        for name in errors:
            self._leave(name, "not_fetched")
        missing = ", ".join(f"{name} {self._newest(name)} ({error})" for name, error in errors.items())
        self.partly.append(f"not downloaded, so not installed: {missing}")
        rest = [name for name in plan if name not in errors]
        if not rest and NOT_FOUND not in errors.values():
            self._note("no_network")
            self._report_state(may_restart=False)
            self._finish([])
        return rest

    def _download_error(self, name: str) -> str:
        guest, now = self.guest, self.guest.stage.seconds()
        guest.first_download_at = guest.first_download_at or now
        if not guest.resolves():
            return UNRESOLVED
        if name != TOOL:
            return ""
        is_brief = guest.hindrance is Hindrance.BRIEF_OUTAGE and now < guest.first_download_at + OUTAGE
        if is_brief or guest.hindrance is Hindrance.LASTING_OUTAGE:
            return UNAVAILABLE
        return NOT_FOUND if guest.hindrance is Hindrance.MISSING_FILE else ""

    def _ask_hook(self, plan: list[str]) -> list[str]:
        """Return the part of a plan that the hooks of apt accept."""
        if self.guest.hindrance is not Hindrance.HOOK or TOOL not in plan:
            return plan
        self._leave(TOOL, "failed")
        if plan == [TOOL]:
            self._report_state(may_restart=False)
            self._exit(100, f"apt-get ended with exit code 100: {HOOK_FAILURE}.", [])
        self.partly.append(f"a hook of apt has refused {TOOL} {self._newest(TOOL)}: {HOOK_FAILURE}")
        return [name for name in plan if name != TOOL]

    async def _install(self, plan: list[str]) -> None:
        if plan == [self.guest.harmful]:
            self.guest.has_clear_cause = True
        for name in plan:
            await self._unpack(name, plain(self._newest(name)))
        await self._configure()
        if self._damage() and self.guest.harmful in plan:
            await self._stop_at(self.guest.harmful)

    async def _stop_at(self, name: str, *, is_repair: bool = False) -> None:
        """End a run in which the script of a package has failed."""
        is_at_hand = self.guest.has_old_versions or (name, self._found[name]) in self.guest.disk.saved
        if self._has("put-back") and is_at_hand:
            self._note("changed")
            self.guest.unpack(name, self._found[name])
            self.changed.remove(name)
            await self._configure()
        else:
            self._note("interrupted", what=self._damage(), repaired=False, known=is_repair)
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
        is_named = guest.unit in self._list("restart-also") and not self._has("dry-run")
        if (is_named and self._has("downgrade")) or ((replaced or is_named) and not guest.service_has_failed):
            may_restart = may_restart and self._has("restart-services")
            if may_restart and not self._is_reboot_certain():
                self._restart(replaced)
            elif replaced:
                self._note("service", name=guest.unit, why="reboot" if may_restart else "", packages=" ".join(replaced))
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
        self._report_pins()
        self._report_saved()
        if self._has("inventory"):
            self._report_inventory()

    def _restart(self, replaced: list[str]) -> None:
        guest = self.guest
        guest.start_service(guest.stage.seconds())
        if guest.service_has_failed:
            self._note("service", name=guest.unit, why="failed", packages=" ".join(replaced))
            self.partly.append(NOT_BACK)
        else:
            self._note("restarted", name=guest.unit)

    def _report_pins(self) -> None:
        disk = self.guest.disk
        if disk.pins or disk.holds:
            self._note("pin_file")
        for name, version in disk.pins:
            self._note("pinned", name=name, version=version)
        for pattern in disk.holds:
            self._note("hold", pattern=pattern, state="pinned")

    def _is_reboot_certain(self) -> bool:
        booted, versions = self.guest.booted_with, self.guest.disk.versions
        is_required = any(booted[name] != versions[name] for name in (INIT, KERNEL) if name in versions)
        rule = self._list("reboot")
        return not self.partly and (rule == ["always"] or (rule == ["if-required"] and is_required))

    def _report_inventory(self) -> None:
        origin, packages = self.guest.origin, self.guest.packages
        rows = [f"{name} {published(name, version)} amd64 - - - {origin}" for name, version in packages.items()]
        digest = hashlib.sha256(repr(rows).encode()).hexdigest()
        if [digest] != self._list("inventory"):
            self._note("installed", rows=rows)
        system = {"manager": "apt", "architecture": "amd64", "kernel": "6.12", "processes_read": True}
        self._note("inventory", digest=digest, count=len(rows), in_container=self.guest.entry.kind == "lxc", **system)

    def _goes_on(self) -> bool:
        """Return whether it goes on beside a package that an earlier run has left half configured."""
        states = self.guest.disk.unfinished
        is_excluded = all(self._why_left(name) == "excluded" for name in states)
        return set(states.values()) == {"half-configured"} and is_excluded

    def _report_stuck(self) -> None:
        if self._goes_on():
            self._note("interrupted", what=self._damage(), repaired=False, known=True)
            self._note("warning", text=f"dpkg has not finished {self._damage()}. The other updates go on.")

    def _damage(self) -> str:
        return ", ".join(f"{name} ({state})" for name, state in self.guest.disk.unfinished.items())

    def _quarantine(self, damage: str, listed: list[str]) -> None:
        self._note("ended", how="quarantined")
        advice = "No package can be upgraded before 'dpkg --configure -a' has run; patch with --repair to run it."
        self._exit(6, f"dpkg was interrupted: {damage}. {advice}", listed)

    def _leave(self, name: str, why: str, **obstacles: str) -> None:
        self._note("left", **self._update_of(name), why=why, security=name == LIBRARY, **obstacles)

    def _newest(self, name: str) -> str:
        if name in self._wanted:
            return published(name, self._wanted[name])
        return "" if name == OLD_CODEC else published(name, self.guest.offered.get(name, NEW))

    def _update_of(self, name: str) -> dict[str, str]:
        old = published(name, self._found[name]) if self._found.get(name) else ""
        return {"name": name, "old_version": old, "version": self._newest(name)}

    def _change_of(self, name: str) -> dict[str, Any]:
        action = "remove" if not self._newest(name) else "upgrade" if self._found.get(name) else "install"
        details = {"action": action, "repository": "trixie", "security": name == LIBRARY, "size": 400_000}
        return self._update_of(name) | details

    def _has(self, option: str) -> bool:
        return any(word.partition("=")[0] == f"--{option}" for word in self.arguments)

    def _list(self, option: str) -> list[str]:
        values = [word.partition("=")[2] for word in self.arguments if word.startswith(f"--{option}=")]
        return [item for value in values for item in value.split(",") if item]

    def _note(self, kind: str, /, **fields: Any) -> None:
        self._print("nanny-note " + json.dumps({"kind": kind, **fields}))

    def _print(self, line: str) -> None:
        self.run.stdout += f"{line}\n".encode()

    def _finish(self, listed: list[str]) -> None:
        if not self.partly:
            self._exit(0, "", listed)
        self._note("ended", how="partial", **{"by": "restarts"} if self.partly == [NOT_BACK] else {})
        self._exit(4, f"done, but {'; '.join(self.partly)}", listed)

    def _exit(self, code: int, reason: str, listed: list[str]) -> None:
        self._print(json.dumps([self._change_of(name) for name in listed]))
        if reason:
            self.run.stderr += f"apt.sh: {reason}\n".encode()
        self.run.code = code
        raise _Exit
