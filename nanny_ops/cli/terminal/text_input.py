"""Read text in UTF-8 from a file or from standard input."""

import io
import json
import re
import sys
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any

from nanny_ops.errors import SettingsError
from nanny_ops.protocol.text import text_file, units

#: Bytes of a file without a limit of its own, and characters of a line; no request to the control plane holds more.
MAX_INPUT = 8 * 2**20
#: A line of known_hosts: names, the kind of the key, the key; all keys begin alike. A comment may follow.
HOST_KEY = re.compile(r"(\S+)\s+([a-z][a-z0-9@.-]+)\s+(AAAA[A-Za-z0-9+/]+={0,2})(?:\s.*)?")


def read(path: Path) -> str:
    """Return a file's text. Raises SettingsError."""
    return decode(read_bytes(path), str(path))


def read_bytes(path: Path, limit: int = MAX_INPUT) -> bytes:
    """Return a file's bytes. Raises SettingsError, also for more than ``limit`` bytes."""
    try:
        return text_file.read_bytes(path, limit)
    except OSError as error:
        raise SettingsError(f"{path} cannot be read: {error.strerror}.") from error


def decode(content: bytes, name: str) -> str:
    """Return the text of what was read from ``name``. Raises SettingsError."""
    try:
        return text_file.decode(content)
    except ValueError as error:
        raise SettingsError(f"{name}, {error}.") from error


def read_script(path: Path, limit: int = MAX_INPUT) -> str:
    """Return a script as Linux can run it, and say on stderr what was changed for that. Raises SettingsError."""
    content = read_bytes(path, limit)
    text = decode(content, str(path))
    if text.encode() != content:
        sys.stderr.write(f"{path}: converted to LF line ends, without a byte-order mark.\n")
    return text


def read_object(path: Path) -> dict[str, Any]:
    """Return the JSON object or YAML mapping of a file. Raises SettingsError."""
    import yaml  # a tenth of a second, for this alone

    text = re.sub(r"[ \t]+$", "", read(path), flags=re.MULTILINE)  # PyYAML refuses a tab there
    try:
        try:
            found = json.loads(text)  # PyYAML refuses JSON that is indented by tabs, and takes 1e3 for a text
        except json.JSONDecodeError:
            found = yaml.safe_load(text)
        found = json.loads(json.dumps(found, default=str, allow_nan=False))  # dates become texts
    except yaml.MarkedYAMLError as error:
        line = error.problem_mark.line + 1 if error.problem_mark else 1
        raise SettingsError(f"{path}, line {line}: {error.problem}; this is neither YAML nor JSON.") from error
    except (yaml.YAMLError, ValueError, TypeError, RecursionError) as error:
        raise SettingsError(f"{path}: {error}.") from error
    if not isinstance(found, dict):
        raise SettingsError(f"{path} holds no variables; write 'name: value' lines, or a JSON object.")
    return found


def read_host_keys(path: Path) -> list[str]:
    """Return the lines of a file as ssh-keyscan(1) writes it, without comments. Raises SettingsError."""
    found = []
    for number, line in enumerate(read(path).split("\n"), 1):
        words = line.strip()
        if not words or words.startswith("#"):
            continue
        key = HOST_KEY.fullmatch(words)
        if key is None:
            raise SettingsError(f"{path}, line {number}: write NAME TYPE KEY, as 'ssh-keyscan NAME' prints it.")
        found.append(" ".join(key.groups()))
    return found


def next_line() -> str:
    """Return the next line of standard input without its end, such as a password. Raises SettingsError."""
    return next(lines(), "")


def lines() -> Iterator[str]:
    """Yield the lines of standard input as they arrive, without their ends. Raises SettingsError."""
    stream = sys.stdin
    if isinstance(stream, io.TextIOWrapper) and isinstance(stream.buffer, io.BufferedReader):
        with suppress(io.UnsupportedOperation):  # something was read before
            stream.reconfigure(newline=None)
            try:
                text_file.check_mark(stream.buffer.peek(4))
            except ValueError as error:
                raise SettingsError(f"Standard input: {error}.") from error
    try:
        while line := stream.readline(MAX_INPUT + 1):
            if len(line) > MAX_INPUT:
                raise SettingsError(f"A line of standard input is longer than the limit of {units.size(MAX_INPUT)}.")
            yield line.rstrip("\r\n").removeprefix("\ufeff")
    except UnicodeDecodeError as error:
        raise SettingsError("Standard input is not UTF-8.") from error
