# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Run one script on one target over a connection that may be lost."""

from __future__ import annotations

import hashlib

from ansible_collections.nanny.ops.plugins.plugin_utils import target_shell
from ansible_collections.nanny.ops.plugins.plugin_utils.carried import DATA

#: Attempts to fetch the result after a lost connection, and seconds between them.
TRIES, PAUSE = 12, 10.0
#: Seconds between checks whether a target has rebooted.
REBOOT_POLL_INTERVAL = 5.0


class NoResponse(Exception):
    """The target does not respond, or its response was truncated."""


class Refused(Exception):
    """A script was not started: ``word`` is the reason's keyword, ``more`` its detail."""

    def __init__(self, word, more=""):
        """Store keyword and detail."""
        super().__init__(word)
        self.word, self.more = word, more


class Lost(Exception):
    """A script may have started, and its result is unknown."""


class Ended:
    """How a script ended: its exit code, the seconds it took, and its outputs as bytes."""

    def __init__(self, code, seconds, stdout, stderr):
        """Store the result."""
        self.code, self.seconds, self.stdout, self.stderr = code, seconds, stdout, stderr


class ScriptRun:
    """Runs scripts on a target.

    ``execute`` takes a command line for the target's shell and its stdin as bytes, and returns its stdout as text; it
    raises NoResponse. ``reset`` drops the connection, ``sleep`` takes seconds, and ``mark`` is a unique word.
    The files of a run are kept in ``folder`` on the target.
    """

    def __init__(self, execute, reset, sleep, mark, environment=None, folder=target_shell.FOLDER):
        """Store the connection's functions."""
        self.execute, self.reset, self.sleep, self.mark = execute, reset, sleep, mark
        self.environment, self.folder = environment, folder

    def inspect(self):
        """Return the target's os-release, and an identifier of its current boot. Raises NoResponse."""
        reply = self._call(target_shell.INSPECT)
        return reply.get("system", ("", ""))[1], reply.get("life", ("", ""))[0]

    def run(self, script, interpreter, arguments, limit):
        """Copy and run a script for at most ``limit`` seconds; return how it ended. Raises Refused, Lost."""
        sha256 = hashlib.sha256(script).hexdigest()
        words = [self.folder, DATA["output_cap"], target_shell.LOCK, sha256, limit, DATA["supervise"], DATA["halt"]]
        call = [*interpreter, self.folder + "/script", *arguments]
        try:
            reply = self._call(target_shell.BEGIN, *words, *call, stdin=script)
        except NoResponse:
            reply = self._collect(limit)
        return _ended(reply)

    def clear(self):
        """Remove the run's files. Raises NoResponse."""
        self._call(target_shell.CLEAR, self.folder)

    def restart(self, limit, clock):
        """Reboot the target; return whether it did so and answered within ``limit`` seconds.

        Raises Refused, NoResponse.
        """
        _system, before = self.inspect()
        _raise_refusal(self._call(target_shell.CAN_BE_SPARED, "/"))
        _raise_refusal(self._call(target_shell.RESTART))
        until = clock() + limit
        while clock() < until:
            self.sleep(REBOOT_POLL_INTERVAL)
            try:
                self.reset()
                if self.inspect()[1] != before:
                    return True
            except NoResponse:
                continue
        return False

    def _collect(self, limit):
        """Fetch the result of a run whose connection was lost. Raises Lost."""
        for _try in range(TRIES):
            self.sleep(PAUSE)
            try:
                self.reset()
                return self._call(target_shell.COLLECT, self.folder, DATA["output_cap"], limit)
            except NoResponse:
                continue
        raise Lost("The connection was lost, and the target no longer responds.")

    def _call(self, program, *arguments, stdin=b""):
        line = target_shell.command(program, self.mark, *arguments, environment=self.environment)
        reply = target_shell.parse_reply(self.execute(line, stdin), self.mark)
        if not reply:
            raise NoResponse("The target's response was truncated.")
        return reply


def _raise_refusal(reply):
    if "refused" in reply:
        word, _sign, more = reply["refused"][0].partition(" ")
        if word == "gone":
            raise Lost("The connection was lost, and neither the script nor its result was found again.")
        raise Refused(word, more)


def _ended(reply):
    _raise_refusal(reply)
    code, _sign, seconds = reply["code"][0].partition(" ")
    outputs = [reply[name][1].encode("utf-8", "replace") for name in ("stdout", "stderr")]
    return Ended(int(code), int(seconds), *outputs)
