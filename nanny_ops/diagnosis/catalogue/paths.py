"""Decide which files a command may read.

The patterns of ``paths.toml`` are applied twice: here to the path as written, and on the target to each file after
wildcards, recursion and symbolic links are resolved.
"""

import re
import tomllib
from collections.abc import Iterable, Sequence
from dataclasses import replace
from fnmatch import fnmatchcase
from functools import cache
from pathlib import Path

from nanny_ops.diagnosis.catalogue.lexer import Word
from nanny_ops.diagnosis.catalogue.value_types import match_type
from nanny_ops.errors import CommandRefused
from nanny_ops.protocol.agents.policy import FOLDER

_GUEST = re.compile(
    r"(?:/(?:lxc|qemu|qemu-server|qemu\.slice|images|firewall)/|\b(?:vm|subvol|base|basevol|lxc|qemu|lock|config)-+"
    r"|UPID:(?:[^:]*:){5})([1-9]\d{2,8})(?!\d)"
)


@cache
def patterns(name: str, vmid: int | None = None) -> list[str]:
    """Return a list of ``paths.toml``, with the guest's ID filled in."""
    text: str = tomllib.loads(Path(__file__).with_suffix(".toml").read_text("utf-8"))[name]
    return text.replace("VMID", str(vmid)).split()


def readable(guest: int | None) -> list[str]:
    """Return the patterns of readable files: in the target, or on the node of ``guest``."""
    return patterns("system") + patterns("public") if guest is None else patterns("node_of_guest", guest)


def describe() -> str:
    """Say in few words which files can be read, for a model's prompt."""
    return (
        "Any path can be listed. Readable are /proc, /sys, /var/log and cron tables; if every user may read them, also "
        "/etc, /usr/lib, /usr/share, *.conf and *.log; and what is below readable_folders of the context, if it has "
        "any. Nothing else in /opt, /srv, /var/www or /usr/local is, and never keys, .env or other files with secrets. "
        "If the cause may be in another folder, say that 'nanny-agent allow FOLDER' on the node makes it readable."
    )


def explain_mode(path: str) -> str:
    """Say why a target has refused a file for its mode, and what the node's owner can do."""
    return (
        f"{path} is not read: outside /var/log, a log or configuration is read only if every user may read it. The "
        f"node's owner can run 'nanny-agent allow {_allowable(path.rpartition('/')[0])}' on the node; a file there is "
        "then read if its group may read it or its name ends in .log."
    )


def guests_in(text: str) -> set[int]:
    """Return the guests that a path, volume name or task ID refers to."""
    return {int(vmid) for vmid in _GUEST.findall(text)}


def check(word: Word, guest: int | None, folders: Sequence[str] = ()) -> Word:
    """Return a path in normal form. Raises CommandRefused.

    ``guest`` is set for a command on that guest's node; ``folders`` are those that the node's policy adds in a target.
    """
    path = re.sub(r"/(?:\.?/|\.$)+", "/", word.text)
    parts = path.split("/")
    if ".." in parts or (word.glob and any(part[:1] == "." and fnmatchcase("..", part) for part in parts)):
        raise CommandRefused(f"Write {path[:120]} without '..'.")
    if word.glob and re.search(r"[\\\[\]]", re.sub(r"\[!?[\w.-]+\]", "", path)):
        raise CommandRefused("The permitted wildcards are *, ? and simple ranges such as [0-9].")
    word = replace(word, text=path)
    if guest is not None:
        _check_on_node(word, guest)
    if word.type in {"FILE", "TREE"}:
        _check_content(word, guest, folders if guest is None else ())
    if word.type in {"OPENED", "CERT"}:
        _check_no_device(word)
    return word


def _check_no_device(word: Word) -> None:
    """Refuse what may be a device: merely opening a watchdog arms it, and it then resets the machine."""
    top, _, rest = word.text[1:].partition("/")
    reached = {name for name in ("dev", "proc") if (fnmatchcase(name, top) if word.glob else name == top)}
    harmless = re.match(r"shm(/|$)", rest) or (not word.glob and match_type("DEVICE", word.text))
    if ("dev" in reached and not harmless) or ("proc" in reached and rest):
        raise CommandRefused(
            f"{word.text[:120]} may be a device that opening would change; name a directory or a disk."
        )


def _check_on_node(word: Word, guest: int) -> None:
    if word.type in {"INODE", "OPENED"} and not word.glob and not word.text.startswith("/proc/"):
        return
    listed = _matches(word.text, readable(guest)) or _matches(word.text + "/", readable(guest))
    if not listed or _may_be_secret(word):
        raise CommandRefused(
            f"{word.text[:120]} on the node is outside the scope of guest {guest}; investigate the node instead."
        )


def _check_content(word: Word, guest: int | None, folders: Sequence[str]) -> None:
    path = word.text
    if _may_be_secret(word):
        raise CommandRefused(f"{path[:120]} may hold secrets and is not read; name other files, or use 'ls -l'.")
    allowed = readable(guest) + [f"{folder}/*" for folder in folders]
    if not _matches(path, allowed) and not (word.type == "TREE" and _matches(path + "/", allowed)):
        raise CommandRefused(
            f"{path[:120]} is not read: readable are /proc, /sys, /var/log, /etc, /usr/lib, /usr/share, *.conf, *.log "
            f"and the folders in the node's policy ({', '.join(folders)[:300] or 'none'}). To add one, its owner runs "
            f"'nanny-agent allow {_folder_for(word)}' on the node. 'ls -l' shows any path."
        )


def _folder_for(word: Word) -> str:
    """Return a folder with which a policy would allow a path, or a placeholder if there is none."""
    return _allowable(word.text.rstrip("/") if word.type == "TREE" else word.text.rpartition("/")[0])


def _allowable(folder: str) -> str:
    return folder if FOLDER.fullmatch(folder) else "FOLDER"


def _may_be_secret(word: Word) -> bool:
    return _matches(word.text, patterns("secret")) or any(_includes(word, path) for path in patterns("well_known"))


def _includes(word: Word, secret: str) -> bool:
    """Return whether a wildcard or a recursive search would reach a file; ``N`` in ``secret`` is any process."""
    parts, names = word.text.rstrip("/").split("/"), secret.split("/")
    if len(parts) > len(names) and names[-1] != "*":
        return False
    if len(parts) < len(names) and word.type != "TREE":
        return False
    return all(
        re.fullmatch(r"\d+|.*self|.*[*?\[].*", part) if name == "N" else name == "*" or fnmatchcase(name, part)
        for part, name in zip(parts, names, strict=False)
    )


def _matches(path: str, candidates: Iterable[str]) -> bool:
    return any(fnmatchcase(path, pattern) for pattern in candidates)
