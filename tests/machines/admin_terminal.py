"""An administrator at a terminal: types commands and answers what programs ask."""

import re
from collections.abc import Sequence
from dataclasses import dataclass

import pexpect

#: The shell's prompt, which has the exit code of the command before.
PROMPT = r"\[exit (\d+)\] "
_SET_PROMPT = "bind 'set enable-bracketed-paste off'; PS1='[exit $?] ' PS2=''"
#: Escape sequences: colours, and titles of windows.
_ESCAPES = re.compile(r"\x1b\[[0-9;?]*[A-Za-z]|\x1b\].*?(?:\x07|\x1b\\)")
#: Seconds that a command may take, as long as it does not ask.
PATIENCE = 300.0
#: Lines and columns.
SCREEN = (50, 120)


@dataclass(frozen=True)
class Answer:
    """What a person types when a program prints ``question``, a regular expression."""

    question: str
    text: str


class Terminal:
    """A shell in a terminal of its own; ``argv`` starts it."""

    def __init__(
        self, argv: Sequence[str], answers: Sequence[Answer], env: dict[str, str], patience: float = PATIENCE
    ) -> None:
        """Start the shell and give it a prompt that shows exit codes."""
        self._answers = answers
        self._child = pexpect.spawn(
            argv[0], list(argv[1:]), env=env, encoding="utf-8", timeout=patience, dimensions=SCREEN
        )
        self._child.expect(r"[#$] ")
        self._child.sendline(_SET_PROMPT)
        self._child.expect(PROMPT)
        self.transcript = ""

    def type(self, command: str, until: str = "") -> str:
        """Type a command, answer its questions, and return what it has printed.

        With ``until``, a regular expression, return as soon as that is printed, and leave the command running.
        """
        self._child.sendline(command)
        return self._follow(until)

    def wait(self) -> str:
        """Return what a command that was left running prints until it ends."""
        return self._follow("")

    def _follow(self, until: str) -> str:
        said = ""
        patterns = [PROMPT, until or r"\Z(?!)", *(answer.question for answer in self._answers)]
        while True:
            try:
                found = self._child.expect(patterns)
            except (pexpect.TIMEOUT, pexpect.EOF) as error:
                raise AssertionError(f"{type(error).__name__} after:\n{said}{self._child.before}") from error
            said += _ESCAPES.sub("", self._child.before + self._child.after).replace("\r", "")
            if found > 1:
                self._child.sendline(self._answers[found - 2].text)
                continue
            self.transcript += said
            if found == 0 and (code := self._child.match[1]) != "0":
                raise AssertionError(f"exit code {code}:\n{said}")
            return said

    def close(self) -> None:
        """End the shell and what runs in it."""
        self._child.close(force=True)
