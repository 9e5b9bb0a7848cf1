"""The files in the data folders of a guest: below /var/lib, /srv, /opt and /var/www, and wherever a process writes.

The list has up to 60 files of each folder, the least deep first. It leaves out the files of packages, logs, caches and
temporary files. Of a file's content, only short checksums leave the guest.
"""

from dataclasses import dataclass, field, replace

from nanny_ops.machine.procedure import shell, target_query
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.procedure.target_query import Query, QueryResult
from nanny_ops.protocol.logic.package_list import plain

SECONDS, MAX_OUTPUT = 30, 500_000


@dataclass(frozen=True, kw_only=True)
class DataFile:
    """One file at one moment."""

    inode: int
    size: int
    #: Whether it was written since its service started; without a known service, within a day.
    is_active: bool = False
    #: Whether it was written after the last change of its directory, which a file that is saved by renaming is not.
    is_written_in_place: bool = False
    is_text: bool = False
    #: The checksums of its first 8 bytes, and of its first line.
    magic: str = ""
    first_line: str = ""
    #: Of an SQLite database: the two numbers in its header that change with its schema.
    schema: str = ""
    #: Of a text file: the checksum of the format version in its first line, such as ``"version": 2``.
    version: str = ""


@dataclass(frozen=True, kw_only=True)
class Folder:
    """One data folder."""

    #: The names of the programs that use it.
    programs: list[str] = field(default_factory=list)
    #: When the first of them started, by the guest's clock; 0 without any.
    started: int = 0
    #: By their full paths.
    files: dict[str, DataFile] = field(default_factory=dict)
    #: Whether it has more files than those.
    is_cut: bool = False


#: The folders by their paths.
Listing = dict[str, Folder]


def query(root: str = "") -> Query:
    """Return the query for the list."""
    return shell.query("../downgrade/migration/data_files", root, seconds=SECONDS, max_output=MAX_OUTPUT)


def read(context: JobContext) -> Listing | None:
    """Return the present list of a job's target; None if it could not be read."""
    (answer,) = target_query.run_queries(context.target, [query()])
    return parse(answer)


def parse(answer: QueryResult) -> Listing | None:
    """Return the list in the output of ``data_files.sh``; None unless that is complete."""
    rows = answer.output.splitlines()
    if answer.code != 0 or rows[-1:] != ["end"]:
        return None
    listing: Listing = {}
    current = ""
    for row in rows:
        match [plain(word) for word in row.split("\t")]:
            case ["folder", path, programs, started] if path.startswith("/") and _are_numbers(started):
                current, listing[path] = path, Folder(programs=programs.split(), started=int(started))
            case ["cut"] if current:
                listing[current] = replace(listing[current], is_cut=True)
            case ["file", path, inode, size, flags, magic, line, schema, form] if current and _are_numbers(inode, size):
                listing[current].files[path] = DataFile(
                    inode=int(inode),
                    size=int(size),
                    is_active="a" in flags,
                    is_written_in_place="p" in flags,
                    is_text="t" in flags,
                    magic=magic,
                    first_line=line,
                    schema=schema,
                    version=form,
                )
    return listing


def _are_numbers(*words: str) -> bool:
    return all(word.isascii() and word.isdigit() and len(word) <= len(str(2**64)) for word in words)
