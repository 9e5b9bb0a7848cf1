"""Where a script of community-scripts looks for a new version, from its text. The script is never run here.

A wrong reading could call an old application current. So whatever is not one of the usual forms counts as unknown.
"""

import re
from dataclasses import dataclass, field

#: The code host that each function of their library asks.
HOSTS = {"gh": "github.com", "codeberg": "codeberg.org"}
_FUNCTION = re.compile(r"^(?:function +)?(update_\w+) *\(\) *\{\n(.*?)^\}", re.MULTILINE | re.DOTALL)
_CALL = re.compile(r"check_for_(gh|codeberg)_release((?: +\"[^\"\n]*\")+)(.*)")
_CHECKED_BLOCK = re.compile(r"^  if check_for_.*?^  fi$", re.MULTILINE | re.DOTALL)
_REPOSITORY = re.compile(r"[A-Za-z0-9][\w-]*/[\w-][\w.-]*", re.ASCII)
_VERSION = re.compile(r"\w[\w.+/@-]{0,63}", re.ASCII)
_VARIABLE = re.compile(r"\$\{?(\w+)\}?")
_INSTALLS = re.compile(r"(\$STD )?(apt|apt-get|apk) [\w =:.+-]*\b(upgrade|install)\b[\w =:.+*-]*")
#: The lines of an updater that install nothing.
_WITHOUT_EFFECT = re.compile(
    r"header_info|check_container_\w+|fi|else|exit( \d+)?|msg_\w+ .*|(el)?if \[\[? [^;]*\]; then"
    r"|(\$STD )?(apt|apt-get|apk) (-\w+ )*update( -\w+)*|(\$STD )?(systemctl|rc-service) [\w .@-]+"
)


@dataclass(frozen=True, kw_only=True)
class Source:
    """A part of an application whose version is compared with the releases of a repository."""

    #: The name of its version file, without the dot.
    name: str
    host: str
    repository: str
    #: The version that the script insists on; empty for the latest release.
    pin: str = ""


@dataclass(frozen=True, kw_only=True)
class Reading:
    """What a script's text says; without sources, and unless it only upgrades packages, it says nothing."""

    #: The application itself comes first.
    sources: list[Source] = field(default_factory=list)
    only_packages: bool = False


def read(name: str, text: str) -> Reading:
    """Return where the script of an application looks for its versions."""
    text = text.replace("\r\n", "\n")
    body = _update_code(text)
    lines = _statements(body)
    if _only_upgrades(lines):
        return Reading(only_packages=True)
    calls = [line for line in lines if "check_for_" in line]
    sources = [source for line in calls if (source := _source(line, text))]
    if len(sources) < len(calls):
        return Reading()
    own = [source for source in sources if _is_named(source, name)]
    # Under another name it may be an add-on, such as a web interface; the application then has work of its own.
    if not own and len(calls) == 1 and not _work(_statements(_CHECKED_BLOCK.sub("", body))):
        own = sources
    if not own:
        return Reading()
    own.sort(key=lambda source: _letters(source.name) != _letters(name))
    return Reading(sources=list(dict.fromkeys([*own, *sources])))


def plain_version(tag: str) -> str:
    """Return a tag as the version files have it, without a ``v`` before a digit; empty if it is no version."""
    if not _VERSION.fullmatch(tag):
        return ""
    return re.sub(r"^v(?=\d)", "", tag)


def _update_code(text: str) -> str:
    """Return the function that updates. Where each system has its own, a reading must hold for all of them."""
    functions: dict[str, str] = dict(_FUNCTION.findall(text))
    main = functions.pop("update_script", "")
    if not functions:
        return main
    return re.sub(r"^ *run_os_update$", lambda _: "".join(functions.values()), main, count=1, flags=re.MULTILINE)


def _statements(text: str) -> list[str]:
    lines = [line.strip() for line in text.splitlines()]
    return [line for line in lines if line and not line.startswith("#")]


def _work(lines: list[str]) -> list[str]:
    return [line for line in lines if not _WITHOUT_EFFECT.fullmatch(line)]


def _only_upgrades(lines: list[str]) -> bool:
    work = _work(lines)
    return bool(work) and all(_INSTALLS.fullmatch(line) for line in work)


def _source(line: str, text: str) -> Source | None:
    """Return the source of a call; None for a call with a prefix of tags, or with values that are computed."""
    call = _CALL.search(line)
    if call is None or not re.match(r" *(;|&&|\|\||$)", call[3]):
        return None
    name, repository, pin, _, prefix = [*re.findall(r'"([^"]*)"', call[2]), "", "", "", ""][:5]
    if prefix or "$" in name or not _REPOSITORY.fullmatch(repository):
        return None
    version = plain_version(_value(pin, text))
    if pin and not version:
        return None
    return Source(name=name.lower().replace(" ", ""), host=HOSTS[call[1]], repository=repository, pin=version)


def _value(word: str, text: str) -> str:
    """Return a word, or the value of the variable that it names if the script sets that once."""
    variable = _VARIABLE.fullmatch(word)
    if variable is None:
        return word
    values = re.findall(rf'^\s*(?:local |export )?{variable[1]}="?(.*?)"?\s*$', text, re.MULTILINE)
    if len(values) != 1:
        return ""
    default = re.fullmatch(rf"\$\{{{variable[1]}:-(.*)\}}", values[0])
    return str(default[1] if default else values[0])


def _is_named(source: Source, name: str) -> bool:
    wanted = _letters(name.removeprefix("alpine-"))
    return wanted in (_letters(source.name), _letters(source.repository.partition("/")[2]))


def _letters(name: str) -> str:
    return re.sub(r"[^a-z0-9]", "", name.lower())
