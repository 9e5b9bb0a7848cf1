"""Recognise the errors with which the dynamic linker or an interpreter refuses to load a file."""

import re

_FILE = r"(?P<file>/[\w.@+/-]+)"
_LINKER = r"(?:undefined symbol|symbol \S+ .*not defined|invalid ELF header|file too short)"
_SYNTAX = r"(?:invalid syntax|unexpected|expected|unterminated|unmatched|unindent|'.' was never closed)"
#: Each begins where the message begins. Python's errors end with their last frame, which the node appends.
_ERRORS = [
    re.compile(expression)
    for expression in (
        rf"(?:\S+: (?:symbol lookup|relocation) error: |(?:Import|OS|Load)Error: |/\S+: )?{_FILE}: {_LINKER}",
        # The library is not at fault if a program of the admin asks for a version that it never had.
        rf"(?:\S+: )?/\S+: version `[^']+' not found \(required by {_FILE}\)",
        rf"{_FILE}: error while loading shared libraries: ",
        rf"(?:ModuleNotFoundError: No module named|ImportError: cannot import name) .* in {_FILE}(?<=\.py)$",
        rf"(?:Syntax|Indentation)Error: {_SYNTAX}.* in {_FILE}(?<=\.py)$",
        rf'(?:FastCGI sent in stderr: ")?(?:PHP message: )?PHP Parse error: .* in {_FILE} on line \d',
    )
]
#: What a logger puts before a message: fields in brackets, and nginx's process and connection.
_PREFIX = re.compile(r"(?:\[[\w :.-]*\]:? |\d+#\d+: (?:\*\d+ )?)+")
_OF_PROGRAM = re.compile(r"/\S+: (?:error while loading shared libraries|symbol lookup error): ")
_PACKAGED = re.compile(r"/(?:usr/(?!local/)|lib(?:64)?/|s?bin/)")


def failed_file(line: str, *, whole_line: bool = False) -> str:
    """Return the file that cannot be loaded; empty if the line is no such error.

    With ``whole_line``, the error must be the message itself, since a server may repeat a client's text in a message.
    """
    prefix = _PREFIX.match(line)
    message = line[prefix.end() :] if prefix else line
    found = (error.match(message) if whole_line else error.search(message) for error in _ERRORS)
    return next((match["file"] for match in found if match), "")


def is_of_program(line: str) -> bool:
    """Return whether the dynamic linker refused to run a program."""
    return _OF_PROGRAM.match(line) is not None


def is_packaged(path: str) -> bool:
    """Return whether a path is in a directory that belongs to the package manager."""
    return _PACKAGED.match(path) is not None
