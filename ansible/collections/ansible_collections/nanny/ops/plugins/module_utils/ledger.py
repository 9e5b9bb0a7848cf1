# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Record started and completed work, one file each, so that it survives kills and is not repeated."""

from __future__ import annotations

import contextlib
import fcntl
import json
import os
import re
import time

#: A valid key; it is used as a file name.
KEY = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]{0,127}\Z")
DAY = 24 * 3600
#: The variable in which ansible-runner names a run's directory.
RUN = "AWX_ISOLATED_DATA_DIR"


class LedgerError(Exception):
    """The ledger cannot be used as requested."""


def owner_of(pid, run="", proc="/proc"):
    """Return an identity of a playbook's process that is unique across reboots.

    ``run`` is the directory that ansible-runner gives each run and sets as ``RUN`` for its processes: a module may
    keep running after the playbook was killed.
    """
    return {"boot": _boot(proc), "namespace": _namespace(proc), "pid": pid, "start": _start(pid, proc), "run": run}


def is_running(owner, proc="/proc"):
    """Return whether any process of a playbook still runs; one of another boot or PID namespace counts as gone."""
    if owner.get("boot") != _boot(proc) or owner.get("namespace") != _namespace(proc):
        return False
    if owner["start"] is not None and owner["start"] == _start(owner["pid"], proc):
        return True
    return bool(owner["run"]) and any(_belongs(pid, owner["run"], proc) for pid in os.listdir(proc) if pid.isdigit())


class Ledger:
    """One piece of work below a directory."""

    def __init__(self, directory, key):
        """Select the work by its key. Raises LedgerError if the key is not a valid file name."""
        if not KEY.match(key):
            raise LedgerError("'%s' is not a valid key: use at most 128 letters, digits, '.', '-' and '_'" % key)
        self.key, self._directory = key, directory
        self._path = os.path.join(directory, key + ".json")

    def claim(self, owner):
        """Claim the work; return ``new``, ``resumed`` for abandoned work, ``mine``, ``busy`` or ``done``."""
        os.makedirs(self._directory, mode=0o700, exist_ok=True)
        with self._locked():
            entry = self._read()
            if entry.get("state") == "done":
                return "done"
            before = entry.get("owner") or {}
            if before == owner:
                return "mine"
            if before and is_running(before):
                return "busy"
            self._write({"state": "begun", "owner": owner})
            return "resumed" if entry else "new"

    def finish(self):
        """Mark the work as done; return whether that is a change. Raises LedgerError if it was never started."""
        if not os.path.isdir(self._directory):
            raise LedgerError("%s was never started" % self.key)
        with self._locked():
            entry = self._read()
            if not entry:
                raise LedgerError("%s was never started" % self.key)
            self._write({"state": "done"})
            return entry["state"] != "done"

    def is_done(self):
        """Return whether the work is done."""
        return self._read().get("state") == "done"

    def prune(self, days):
        """Remove records of work that was completed more than ``days`` ago."""
        oldest = time.time() - days * DAY
        for entry in os.scandir(self._directory):
            if entry.name.endswith(".json") and entry.stat().st_mtime < oldest and _state(entry.path) == "done":
                os.unlink(entry.path)

    @contextlib.contextmanager
    def _locked(self):
        """Hold the directory's lock; the kernel releases it when the process ends."""
        with open(os.path.join(self._directory, ".lock"), "ab") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            yield

    def _read(self):
        try:
            with open(self._path, encoding="utf-8") as file:
                return json.load(file)
        except FileNotFoundError:
            return {}
        except ValueError:
            raise LedgerError("%s is not a valid ledger file" % self._path) from None

    def _write(self, record):
        fresh = self._path + ".new"
        with open(fresh, "w", encoding="utf-8") as file:
            json.dump(record, file)
            file.flush()
            os.fsync(file.fileno())
        os.replace(fresh, self._path)
        folder = os.open(self._directory, os.O_RDONLY)
        try:
            os.fsync(folder)
        finally:
            os.close(folder)


def _state(path):
    with open(path, encoding="utf-8") as file:
        return json.load(file).get("state")


def _boot(proc):
    with open(os.path.join(proc, "sys/kernel/random/boot_id"), encoding="ascii") as file:
        return file.read().strip()


def _namespace(proc):
    return os.readlink(os.path.join(proc, "self/ns/pid"))


def _start(pid, proc):
    """Return a process's start time in ticks since boot; None if it is gone or a zombie."""
    try:
        with open(os.path.join(proc, str(pid), "stat"), encoding="utf-8", errors="replace") as file:
            fields = file.read().rpartition(")")[2].split()
    except (FileNotFoundError, ProcessLookupError):
        return None
    return None if fields[0] in "ZX" else int(fields[19])


def _belongs(pid, run, proc):
    try:
        with open(os.path.join(proc, pid, "environ"), "rb") as file:
            return ("%s=%s" % (RUN, run)).encode() in file.read().split(b"\0")
    except (FileNotFoundError, ProcessLookupError, PermissionError):  # gone, or somebody else's
        return False
