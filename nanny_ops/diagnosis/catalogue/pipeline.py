"""A command line that the catalogue has accepted."""

import re
import shlex
from dataclasses import dataclass
from urllib.parse import urlsplit

from nanny_ops.diagnosis.catalogue import builtin, guards, paths
from nanny_ops.diagnosis.catalogue.entry import Entry
from nanny_ops.diagnosis.catalogue.lexer import Word

#: Files that a recursive search by NannyAgent leaves out, since it does not check each file.
_EXCLUDED = ("*key*", "*.pem", "*secret*", "*passw*", "*credential*", "*token*", "*.env")
_OPEN_DIRECTORIES = ("/var/log/", "/proc/", "/sys/fs/cgroup/")


@dataclass(frozen=True, kw_only=True)
class Stage:
    """The call of a program; ``operator`` joins it to the previous stage."""

    entry: Entry
    words: tuple[Word, ...]
    operator: str = ""
    redirect: str = ""

    @property
    def argv(self) -> list[str]:
        """Return the program and its arguments, with wildcards unexpanded."""
        return [word.text for word in self.words]

    @property
    def keywords(self) -> set[str]:
        """Return the program, its subcommands and its options, without the values that are words of their own."""
        return {word.text for word in self.words if not word.type}

    def call(self, *, for_shell: bool = False) -> tuple[Word, ...]:
        """Return the words to execute, which differ from ``words`` for a built-in or guarded command."""
        expanded = builtin.expand(self.argv, for_shell=for_shell)
        files = {word.text: word for word in self.words if word.type == "FILE"}  # the target must still check these
        words = tuple(files.get(text, Word(text)) for text in expanded) if expanded else self.words
        return guards.guarded(self.argv, words)

    def to_shell(self) -> str:
        """Return the call with everything quoted but the wildcards of paths."""
        words = [_quote(word) for word in self.call(for_shell=True)]
        if any(word.type == "TREE" for word in self.words):
            excluded = [shlex.quote(f"--exclude={pattern}") for pattern in _EXCLUDED]
            words[1:1] = [option for option in excluded if option not in words]
        return " ".join(filter(None, (self.operator, *words, self.redirect)))


@dataclass(frozen=True, kw_only=True)
class Pipeline:
    """Stages with their common limits; ``on_node`` is true if they run on the node of the target."""

    stages: tuple[Stage, ...]
    seconds: int
    max_bytes: int
    on_node: bool = False

    def to_shell(self) -> str:
        """Return the canonical command line, for agents that pass it to a shell."""
        return " ".join(stage.to_shell() for stage in self.stages)

    @property
    def peers(self) -> tuple[str, ...]:
        """Return the hosts that it contacts."""
        hosts = [text.removeprefix("@") for text in self._values("HOST", "SERVER")]
        hosts += [_host_of(text) for text in self._values("ENDPOINT", "URL")]
        return tuple(dict.fromkeys(host.lower() for host in hosts))

    @property
    def lookups(self) -> tuple[str, ...]:
        """Return the names that it resolves without contacting them."""
        return tuple(name.lower() for name in self._values("DOMAIN"))

    @property
    def guests(self) -> set[int]:
        """Return the guests that its arguments name."""
        named = self._values(
            "PATH", "INODE", "OPENED", "FILE", "TREE", "DEVICE", "VOLUME", "UPID", "TASKLOG", "GUESTAPI"
        )
        return {int(vmid) for vmid in self._values("VMID")}.union(*map(paths.guests_in, named))

    @property
    def open_ended_paths(self) -> list[str]:
        """Return the wildcards and directories through which it reads files other than logs and kernel counters."""
        words = [word for stage in self.stages for word in stage.words]
        paths = [word.text for word in words if word.type == "TREE" or (word.type == "FILE" and word.glob)]
        return [path for path in paths if not f"{path}/".startswith(_OPEN_DIRECTORIES)]

    def _values(self, *types: str) -> list[str]:
        return [word.text for stage in self.stages for word in stage.words if word.type in types]


def _host_of(url: str) -> str:
    try:
        return urlsplit(url if "://" in url else f"//{url}").hostname or url
    except ValueError:  # brackets around something that is no IPv6 address
        return url


def _quote(word: Word) -> str:
    return re.sub(r"[^\w/*?\[\]!.:@-]", r"\\\g<0>", word.text) if word.glob else shlex.quote(word.text)
