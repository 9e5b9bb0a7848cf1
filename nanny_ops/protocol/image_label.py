"""What the labels of an image say: its version, and where its release notes are.

Labels are a stranger's text, and an image has all those of its base image that it does not set itself.
"""

import re
from collections.abc import Mapping
from typing import NamedTuple

from nanny_ops.protocol.image_name import ImageName

#: Maximum length of a version and of a link; a label that is longer is not used.
MAX_VERSION, MAX_LINK = 64, 200
_OCI, _SCHEMA = "org.opencontainers.image.", "org.label-schema."
#: The labels that are read, each with its older name if it has one.
_VERSION, _SOURCE = (f"{_OCI}version", f"{_SCHEMA}version"), (f"{_OCI}source", f"{_SCHEMA}vcs-url", f"{_OCI}url")
_TITLES = (f"{_OCI}title", f"{_OCI}ref.name", f"{_OCI}name", f"{_SCHEMA}name")
_BASE = f"{_OCI}base.name"
KEYS = (*_VERSION, *_SOURCE, *_TITLES, _BASE)

#: Images that others are built on and that have labels: a word of their title, and the form of their versions.
_BASES = {
    "ubuntu": r"\d\d\.(04|10)",
    "debian": r"\d\d?(\.\d+)?",
    "alpine": r"3\.\d+(\.\d+)?",
    "fedora": r"\d\d",
    "centos": r"\d\d?",
    "rocky": r"\d\d?(\.\d+)*",
    "rockylinux": r"\d\d?(\.\d+)*",
    "almalinux": r"\d\d?(\.\d+)*",
    "opensuse": r".*",
    "bci": r".*",
    "baseimage": r".*",
    "unprivileged": r"1\.\d\d\.\d+.*",
    "uv": r"0\.\d+\.\d+.*",
}
#: The sources of base images.
_BASE_SOURCES = re.compile(
    r"docker-baseimage|docker-nginx-unprivileged|astral-sh/uv\b|chainguard-images|bitnami/minideb|docker-library/"
    r"|rocky-linux/|(ubuntu\.com|fedoraproject\.org|opensuse\.org|suse\.com|redhat\.com)\b"
)
#: Where each public forge lists the releases of a repository.
_RELEASES = {"github.com": "releases", "codeberg.org": "releases", "gitea.com": "releases", "gitlab.com": "-/releases"}
_WORD = re.compile(r"[A-Za-z0-9][A-Za-z0-9._+~-]*")
#: Without a user, a query or anything that ends a link in HTML, Markdown or a terminal.
_LINK = re.compile(r"https://(?P<host>[a-z0-9-]+(\.[a-z0-9-]+)+)(:[0-9]{1,5})?(?P<path>(/[A-Za-z0-9._~+%-]+)*)/?")


class Release(NamedTuple):
    """The version of an image and the link to its release notes; each is empty if its labels have none."""

    version: str = ""
    notes_url: str = ""


def read(name: ImageName | None, labels: Mapping[str, object] | None) -> Release:
    """Return what the labels of an image say of that image itself."""
    if name is None or not labels:
        return Release()
    texts = {key: value.strip() for key in KEYS if isinstance(value := labels.get(key), str)}
    versions = (version(texts.get(key, "")) for key in _VERSION)
    sources = (texts.get(key, "") for key in _SOURCE)
    links = (_notes_url(text) for text in sources if not _is_source_of_base(name, text))
    own = (text for text in versions if text and not _is_version_of_base(name, text, texts))
    return Release(next(own, ""), next(filter(None, links), ""))


def version(text: str) -> str:
    """Return a text if it can be shown as a version, else nothing; the name of a branch, such as main, is none."""
    is_word = len(text) <= MAX_VERSION and _WORD.fullmatch(text) is not None
    return text if is_word and re.search(r"[0-9]", text) else ""


def fits_tag(name: ImageName | None, text: str) -> bool:
    """Return whether a version can be that of a tag: 22.04 is no version of ``mongo:7``."""
    tagged = re.match(r"v?([0-9]+)(?![0-9A-Za-z])", name.tag) if name else None
    return tagged is None or tagged[1] in re.findall(r"[0-9]+", text)


def link(text: str) -> str:
    """Return a text if it can be shown as a link, else nothing."""
    return text if len(text) <= MAX_LINK and _LINK.fullmatch(text) else ""


def _notes_url(source: str) -> str:
    """Return the list of releases of a repository on a public forge; for any other source, its own page."""
    found = _LINK.fullmatch(link(source.partition("#")[0])) if len(source) <= MAX_LINK else None
    if found is None:
        return ""
    host, path = found["host"], found["path"].partition("/-/")[0].removesuffix(".git")
    parts = path.split("/")[1:]
    if host not in _RELEASES or len(parts) < 2:
        return found[0].removesuffix(".git")
    repository = parts if host == "gitlab.com" else parts[:2]  # only GitLab has groups within groups
    return link(f"https://{host}/{'/'.join(repository)}/{_RELEASES[host]}")


def _is_version_of_base(name: ImageName, text: str, labels: Mapping[str, str]) -> bool:
    if not fits_tag(name, text) or labels.get(_BASE, "").partition("@")[0].rpartition(":")[2] == text:
        return True
    titles = {word for key in _TITLES for word in _words(labels.get(key, ""))}
    bases = titles & _BASES.keys() - _words(name.path.rpartition("/")[2])
    return any(re.fullmatch(_BASES[base], text) for base in bases)


def _is_source_of_base(name: ImageName, source: str) -> bool:
    found = _BASE_SOURCES.search(source.lower())
    if found is None:
        return False
    # The base image itself has its name in its source.
    return not _words(name.path.rpartition("/")[2]) <= _words(source)


def _words(text: str) -> set[str]:
    return set(re.findall(r"[a-z]+", text.lower()))
