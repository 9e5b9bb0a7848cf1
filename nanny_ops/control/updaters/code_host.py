"""Ask code hosts for the newest version of an application from community-scripts.

GitHub's API allows an address 60 requests an hour, and the updaters of the guests need those. So this asks for the
page of the latest release, whose redirect names the tag.
"""

import re
from dataclasses import dataclass, field
from http import HTTPStatus
from urllib.parse import unquote

import httpx

from nanny_ops.control.support import outbound
from nanny_ops.control.updaters import community_script
from nanny_ops.control.updaters.community_script import Source
from nanny_ops.errors import ServiceFailed, ServiceTimeout, ValidationFailed
from nanny_ops.protocol.updater import MAX_UPDATERS, VersionFile

SCRIPTS = "https://raw.githubusercontent.com/community-scripts/ProxmoxVE/main/ct"
#: A guest chooses the name, and it becomes a part of a URL.
NAME = re.compile(r"[a-z0-9][a-z0-9_-]{0,63}")
SCRIPT_CAP = 256 * 1024
#: A repository that was renamed redirects once more.
MAX_REDIRECTS = 4
ONLY_THE_UPDATER = "Only its updater can tell whether there is a newer version."


@dataclass(frozen=True, kw_only=True)
class Answer:
    """The newest versions of an application, or why they are unknown."""

    #: As its version files would have them after an update; the application itself comes first.
    newest: list[VersionFile] = field(default_factory=list)
    only_packages: bool = False
    problem: str = ""
    #: Whether the problem may have passed soon.
    is_temporary: bool = False


async def ask(name: str, network: outbound.Network) -> Answer:
    """Return the newest versions of the application with this script."""
    if not NAME.fullmatch(name):
        return Answer(problem=ONLY_THE_UPDATER)
    try:
        return await _ask(name, network)
    except (ServiceFailed, ServiceTimeout, ValidationFailed) as error:
        return Answer(problem=error.problem, is_temporary=True)


async def _ask(name: str, network: outbound.Network) -> Answer:
    script = await outbound.request("GET", f"{SCRIPTS}/{name}.sh", {}, cap=SCRIPT_CAP, network=network)
    if script.status == HTTPStatus.NOT_FOUND:
        return Answer(problem=f"community-scripts has no script {name} any more, so its update cannot work.")
    if script.status != HTTPStatus.OK:
        raise _refusal(script)
    reading = community_script.read(name, script.body.decode(errors="replace"))
    if reading.only_packages:
        return Answer(only_packages=True)
    newest = []
    for source in reading.sources[:MAX_UPDATERS]:
        version = source.pin or await _latest(source, network)
        if not version:
            return Answer(problem=ONLY_THE_UPDATER)
        newest.append(VersionFile(name=source.name[:64], version=version))
    return Answer(newest=newest) if newest else Answer(problem=ONLY_THE_UPDATER)


async def _latest(source: Source, network: outbound.Network) -> str:
    """Return the version of the latest release; empty if the repository has none."""
    url = f"https://{source.host}/{source.repository}/releases/latest"
    for _ in range(MAX_REDIRECTS):
        response = await outbound.request("HEAD", url, {}, cap=0, network=network)
        if response.status == HTTPStatus.NOT_FOUND:
            return ""
        if not response.redirect:
            raise _refusal(response)
        url = response.redirect
        if httpx.URL(url).host != source.host:
            return ""
        _, marker, tag = url.partition("/releases/tag/")
        if marker:
            return community_script.plain_version(unquote(tag))
        if not url.endswith("/releases/latest"):
            return ""
    return ""


def _refusal(response: outbound.Response) -> ServiceFailed:
    return ServiceFailed(f"{httpx.URL(response.url).host} answered with status {response.status}.")
