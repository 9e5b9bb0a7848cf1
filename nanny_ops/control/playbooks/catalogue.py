"""The catalogue of playbooks that may be run: those with a file ``NAME.meta.yml`` beside them.

Playbooks are found by file name in two directories only, so no name can lead to another path.
"""

import hashlib
import re
import stat
import sys
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, replace
from importlib import metadata
from pathlib import Path
from types import MappingProxyType
from typing import Any, get_args

import nanny_ops
from nanny_ops.control.playbooks import argument
from nanny_ops.errors import Conflict, NotConfigured, NotFound, ValidationFailed
from nanny_ops.protocol.playbook import Origin, Playbook
from nanny_ops.protocol.playbook_run import MAX_TIMEOUT
from nanny_ops.protocol.text import text_file
from nanny_ops.protocol.token import Scope

#: Packages that must be installed beside the control plane.
NEEDED = ("ansible-core", "ansible-runner")
NAME = re.compile(r"[a-z0-9][a-z0-9_-]{0,63}")
META = ".meta.yml"
#: Path of our collection in a directory of collections.
COLLECTION_PATH = "ansible_collections/nanny/ops"
#: Folder in playbook_dir with files for hosts, such as packages, and the pattern of their names.
FILES, FILE_NAME = "packages", re.compile(r"[A-Za-z0-9][A-Za-z0-9._+~-]{0,254}")
#: Allowed keys of ``nanny_ops`` in a playbook's meta file.
META_KEYS = frozenset({"changes", "timeout_seconds", "token", "files", "required_one_of"})
#: Maximum bytes of a meta file, and maximum files and bytes of a directory for its checksum.
META_CAP, TREE_FILES, TREE_BYTES = 262_144, 5000, 256 * 1024 * 1024


@dataclass(frozen=True)
class Entry:
    """A playbook and its path."""

    playbook: Playbook
    path: Path


@dataclass(frozen=True)
class Catalogue:
    """The directories of playbooks, and the default time limit in seconds."""

    site: Path | None
    usual_timeout: int
    shipped: Path | None = None

    def entries(self) -> list[Entry]:
        """Return all playbooks by name; your own playbooks never replace shipped ones with the same name."""
        found: dict[str, Entry] = {}
        for origin, directory in self._directories():
            for entry in self._of(origin, directory):
                name = entry.playbook.name
                if name not in found:
                    found[name] = entry
                elif origin == "site":
                    problem = f"A shipped playbook has the name '{name}' too; rename this one."
                    found[f"{name} (site)"] = replace(entry, playbook=replace(entry.playbook, trouble=problem))
        return [found[name] for name in sorted(found)]

    def find(self, name: str) -> Entry:
        """Return a playbook that can be run. Raises NotFound, and Conflict for an invalid playbook."""
        for entry in self.entries() if NAME.fullmatch(name) else ():
            if entry.playbook.name == name:
                if entry.playbook.trouble:
                    raise Conflict(f"'{name}' cannot be run: {entry.playbook.trouble}")
                return entry
        raise NotFound(f"There is no playbook '{name[:64]}'.")

    def resolved(self, entry: Entry, given: Mapping[str, Any]) -> dict[str, Any]:
        """Replace names of files in playbook_dir by their full paths. Raises ValidationFailed."""
        return {
            name: str(self._file(name, value)) if name in entry.playbook.files else value
            for name, value in given.items()
        }

    def digest(self, entry: Entry, given: Mapping[str, Any] = MappingProxyType({})) -> str:
        """Return a checksum of all files in a playbook's directory, which it may include, and of files in ``given``.

        Raises Conflict, ValidationFailed.
        """
        checksum, size = hashlib.sha256(), 0
        for number, path in enumerate(_tree(entry.path.parent)):
            size += path.stat().st_size
            if number >= TREE_FILES or size > TREE_BYTES:
                raise Conflict(
                    f"The directory of '{entry.playbook.name}' is too large: at most {TREE_FILES} files "
                    f"and {TREE_BYTES} bytes are allowed."
                )
            checksum.update(f"{path.relative_to(entry.path.parent)}\0".encode("utf-8", "surrogateescape"))
            checksum.update(hashlib.sha256(path.read_bytes()).digest())
        for name in sorted(entry.playbook.files):
            if name in given:
                with self._file(name, given[name]).open("rb") as file:
                    checksum.update(f"{name}\0{hashlib.file_digest(file, 'sha256').hexdigest()}".encode())
        return checksum.hexdigest()

    def _file(self, name: str, value: Any) -> Path:
        if self.site is None:
            raise ValidationFailed(
                f"vars: '{name}' names a file of the site, and playbook_dir is not set.", field="vars"
            )
        path = self.site / FILES / str(value)
        if not isinstance(value, str) or not FILE_NAME.fullmatch(value) or path.is_symlink() or not path.is_file():
            raise ValidationFailed(
                f"vars: '{name}' names no file in the directory {FILES} of playbook_dir.", field="vars"
            )
        _guard(path)
        return path

    def _directories(self) -> Iterator[tuple[Origin, Path]]:
        if (shipped := self.shipped or shipped_directory()) is not None:
            yield "shipped", shipped
        if self.site is not None:
            yield "site", self.site

    def _of(self, origin: Origin, directory: Path) -> Iterator[Entry]:
        for meta in sorted(directory.glob(f"*{META}")):
            name = meta.name.removesuffix(META)
            path = directory / f"{name}.yml"
            bare = Playbook(name=name, origin=origin, description="", changes=True, timeout_seconds=self.usual_timeout)
            if not NAME.fullmatch(name):
                continue
            try:
                _guard(path)
                _require_utf8(path)
                yield Entry(_described(bare, _read(meta)), path)
            except ValidationFailed as error:
                yield Entry(replace(bare, trouble=error.message), path)


def require_ansible() -> None:
    """Raise NotConfigured, with the packages to install, if Ansible is missing."""
    missing = [name for name in NEEDED if not _installed(name)]
    if missing:
        raise NotConfigured(
            f"Playbooks need {' and '.join(missing)} beside the control plane: pip install 'nanny-ops[ansible]'.",
            missing=missing,
        )


def shipped_directory() -> Path | None:
    """Return the directory of the shipped playbooks: in the package, or beside it in a checkout."""
    package = Path(nanny_ops.__file__).parent
    return next((path for path in (package / "shipped_playbooks", package.parent / "playbooks") if path.is_dir()), None)


def shipped_collections(prefix: Path | None = None) -> list[Path]:
    """Return the directory of the shipped collection: below ``prefix`` (of the installation), or in a checkout."""
    homes = (prefix or Path(sys.prefix), Path(nanny_ops.__file__).parents[1])
    found = (home / "ansible" / "collections" for home in homes)
    return [path for path in found if (path / COLLECTION_PATH).is_dir()][:1]


def _installed(name: str) -> bool:
    try:
        metadata.version(name)
    except metadata.PackageNotFoundError:
        return False
    return True


def _guard(path: Path) -> None:
    """Refuse a playbook that is missing or writable by everybody on this machine."""
    try:
        states = [path.stat(), path.parent.stat()]
    except OSError as error:
        raise ValidationFailed(f"{path.name} cannot be read: {error.strerror}.") from error
    if not stat.S_ISREG(states[0].st_mode):
        raise ValidationFailed(f"{path.name} is not a file.")
    if any(state.st_mode & stat.S_IWOTH for state in states):
        raise ValidationFailed("Everybody can write to it or its directory; change that with chmod o-w.")


def _require_utf8(path: Path) -> None:
    """Refuse a playbook in an encoding that Ansible cannot read."""
    try:
        with path.open("rb") as file:
            text_file.check_mark(file.read(4))
    except OSError as error:
        raise ValidationFailed(f"{path.name} cannot be read: {error.strerror}.") from error
    except ValueError as error:
        raise ValidationFailed(f"{path.name} cannot be read: {error}.") from error


def _message(error: Exception) -> str:
    """Return the error in a YAML file with its line."""
    mark, problem = getattr(error, "problem_mark", None), getattr(error, "problem", None)
    if mark is None or not problem:
        return str(error).splitlines()[0]
    tabs = "; indent by spaces, not by tabs" if "'\\t'" in problem else ""
    return f"line {mark.line + 1}: {problem}{tabs}"


def _read(meta: Path) -> Mapping[str, Any]:
    import yaml  # installed with Ansible, which is optional

    try:
        with meta.open("rb") as file:
            lines = text_file.decode(file.read(META_CAP)).split("\n")
        found = yaml.safe_load("\n".join(line.rstrip() for line in lines))  # YAML allows no tab at the end of a line
    except (OSError, ValueError, yaml.YAMLError) as error:
        raise ValidationFailed(f"{meta.name} cannot be read: {_message(error)}.") from error
    if not isinstance(found, Mapping):
        raise ValidationFailed(f"{meta.name} is not a mapping.")
    return found


def _described(bare: Playbook, meta: Mapping[str, Any]) -> Playbook:
    specs, own = meta.get("argument_specs", {}), meta.get("nanny_ops", {})
    if not isinstance(own, Mapping) or own.keys() - META_KEYS:
        raise ValidationFailed(f"nanny_ops: the only allowed keys are {', '.join(sorted(META_KEYS))}.")
    changes, timeout = own.get("changes", True), own.get("timeout_seconds", bare.timeout_seconds)
    if not isinstance(changes, bool) or not isinstance(timeout, int) or not 0 < timeout <= MAX_TIMEOUT:
        raise ValidationFailed(f"nanny_ops: 'changes' must be true or false, 'timeout_seconds' 1 to {MAX_TIMEOUT}.")
    options = argument.options(specs)
    scopes = _choice_list(own, "token", get_args(Scope))
    names = [item.name for item in options]
    files = _choice_list(own, "files", names)
    first = next((spec for spec in specs.values() if isinstance(spec, Mapping)), {})
    described = first.get("short_description") or first.get("description") or ""
    text = " ".join(described) if isinstance(described, list) else str(described)
    own_part: dict[str, Any] = {"changes": changes, "timeout_seconds": timeout, "token": scopes, "files": files}
    return replace(bare, description=text, options=options, required_one_of=_lists(own, names), **own_part)


def _lists(own: Mapping[str, Any], names: Collection[str]) -> list[list[str]]:
    """Return the lists of variables of which an order must set at least one each."""
    found = own.get("required_one_of", [])
    if not isinstance(found, list) or not all(isinstance(item, list) and item for item in found):
        raise ValidationFailed("nanny_ops: 'required_one_of' must be a list of lists of variables.")
    return [_choice_list({"required_one_of": item}, "required_one_of", names) for item in found]


def _choice_list(own: Mapping[str, Any], key: str, known: Collection[str]) -> list[Any]:
    found = own.get(key, [])
    if not isinstance(found, list) or not all(word in known for word in found):
        raise ValidationFailed(
            f"nanny_ops: '{key}' must be a list of: {', '.join(known) or 'nothing, as the playbook has no variables'}."
        )
    return found


def _tree(directory: Path) -> Iterator[Path]:
    """Yield all files below a directory in a fixed order, without hidden ones and linked directories."""
    for path in sorted(directory.iterdir()):
        if path.name.startswith(".") or path.name == "__pycache__":
            continue
        if path.is_dir() and not path.is_symlink():
            yield from _tree(path)
        elif path.is_file():
            yield path
