"""One text as different editors and systems save it."""

from collections.abc import Callable, Mapping

#: Each must be read as what was written.
SAVES: Mapping[str, Callable[[str], bytes]] = {
    "linux": str.encode,
    "mark": lambda text: text.encode("utf-8-sig"),
    "windows": lambda text: text.replace("\n", "\r\n").encode(),
    "notepad": lambda text: text.replace("\n", "\r\n").encode("utf-8-sig"),
    "no last line end": lambda text: text.rstrip("\n").encode(),
    "empty lines": lambda text: f"{text}\n \n\n".encode(),
    "trailing blanks": lambda text: text.replace("\n", " \t\n").encode(),
    "old mac": lambda text: text.replace("\n", "\r").encode(),
}
