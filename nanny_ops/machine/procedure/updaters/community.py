"""What community-scripts leaves in a guest: the command ``update``, and files with versions."""

import re
from collections.abc import Iterable, Sequence

from nanny_ops.protocol.updater import FOLDER, MAX_UPDATERS, VersionFile

UPDATE = "/usr/bin/update"
NOT_UNDERSTOOD = (
    f"{UPDATE} has a form that nanny-ops does not understand, so it is not run. If it updates an application "
    f"without questions, link it in the guest: mkdir -p {FOLDER} && ln -s {UPDATE} {FOLDER}/NAME"
)
#: The packages of applications that have another name, and those that stand for a guest with only its system.
_PACKAGES = {
    "plex": ("plexmediaserver",),
    "docker": ("docker-ce", "docker.io"),
    "mqtt": ("mosquitto",),
    "debian": ("base-files",),
    "ubuntu": ("base-files",),
}
_ASSIGNMENT = re.compile(r"(?:^|[\s;])(\w+)=([^\s;]*)")
_VARIABLE = re.compile(r"\$(?:(\w+)|\{(\w+)(?::?-([^{}]*))?\})")
_MAX_LINE = 2000
#: The address of the script in ``update``. Host, branch and the program that downloads it have changed over the years.
_ADDRESS = re.compile(
    r"https://[\w.-]+/(?:community-scripts/ProxmoxVED?|tteck/Proxmox)/(?:[\w.-]+/)*?"
    r"(?P<folder>ct|addon)/(?P<name>[a-z0-9][\w.+-]{0,59})\.sh",
    re.ASCII | re.IGNORECASE,
)
#: A file with the application's name may hold any word, such as the hash of a commit. Another small file of root may
#: hold a password, so it needs numbers with dots or hyphens between them, and a name that suggests no secret.
_ANY_VERSION = re.compile(r"[\w.+~:/@-]{1,64}", re.ASCII)
_PLAIN_VERSION = re.compile(
    r"(?:[A-Za-z@/_-]{0,24}[@/_-])?[vV]?\d{1,8}(?:[.-]\d{1,8})+(?:[.+~_-]?[A-Za-z][\w.-]{0,16})?"
)
_SECRET = re.compile(r"pass|pwd|secret|token|key|cred|history")


def name_in(command: str) -> str:
    """Return the name of the application that the text of ``update`` has; empty unless it names exactly one."""
    names = {match["name"].lower() for match in _ADDRESS.finditer(_expanded(command))}
    return names.pop() if len(names) == 1 else ""


def obstacle(command: str) -> str:
    """Return why this ``update`` is never run; empty if it may be."""
    match = _ADDRESS.search(_expanded(command))
    if match and match["folder"] == "addon":
        return f"it starts an add-on script, which also offers to uninstall; put an updater of your own into {FOLDER}"
    return ""


def _expanded(command: str) -> str:
    """Return a script without quotes and with the values of the variables that it sets, whatever their names are."""
    values: dict[str, str] = {}

    def expand(text: str) -> str:
        return _VARIABLE.sub(lambda use: values.get(use[1] or use[2]) or use[3] or use[0], text)[:_MAX_LINE]

    lines = []
    for line in re.sub(r"[\"']", "", command).splitlines():
        for name, value in _ASSIGNMENT.findall(line):
            values[name] = expand(value)
        lines.append(expand(line))
    return "\n".join(lines)


def packages_of(application: str) -> list[str]:
    """Return the names that the package of an application may have."""
    name = application.removeprefix("alpine-")
    return [*_PACKAGES.get(name, ()), name, f"{name}-server"]


def has_own_file(application: str, files: Sequence[VersionFile]) -> bool:
    """Return whether a version file has the name of the application."""
    return any(_folded(file.name) == _folded(application) for file in files)


def version_files(application: str, files: Iterable[tuple[str, str]]) -> list[VersionFile]:
    """Return the files that hold versions, from the name and the only word of each; a later one replaces an earlier."""
    found: dict[str, VersionFile] = {}
    for file_name, word in files:
        name = file_name.removeprefix(".").removesuffix("_version.txt").lower()
        if _folded(name) == _folded(application):
            is_version = _ANY_VERSION.fullmatch(word) is not None
        else:
            is_version = _PLAIN_VERSION.fullmatch(word) is not None and _SECRET.search(name) is None
        if is_version and 0 < len(name) <= 64 and len(word) <= 64:
            found[name] = VersionFile(name=name, version=word)
    return sorted(found.values(), key=lambda file: file.name)[:MAX_UPDATERS]


def version_of(application: str, files: Sequence[VersionFile]) -> str:
    """Return the likeliest version of an application: from the file with its name, a similar name, or the only file."""
    own = _folded(application)
    same = [file for file in files if _folded(file.name) == own]
    similar = [file for file in files if own in _folded(file.name) or _folded(file.name) in own]
    if same or similar:
        return (same or similar)[0].version
    return files[0].version if len(files) == 1 else ""


def _folded(name: str) -> str:
    return re.sub(r"[^a-z0-9]", "", name.removeprefix("alpine-"))
