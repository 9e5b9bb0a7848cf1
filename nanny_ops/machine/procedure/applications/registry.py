"""Ask a registry from inside the guest, for the images that the control plane cannot see; logins stay in the guest."""

import ipaddress
import json
import re
from collections import Counter
from collections.abc import Collection, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from typing import Any, NamedTuple

from nanny_ops.machine.procedure.applications import docker
from nanny_ops.machine.procedure.applications.docker import Engine, Image
from nanny_ops.machine.procedure.target_query import Query, QueryResult, run_queries
from nanny_ops.machine.targets.target import STANDARD_PATH, Target
from nanny_ops.protocol.image_name import DEFAULT_REGISTRY, DIGEST, ImageName
from nanny_ops.protocol.logic.package_list import plain

#: Prints the folder of each user's logins with the registries in it, and none of their secrets. Root runs what such a
#: folder configures, so only users count who control the engine anyway. The snap keeps them in its own folder.
_LOGINS = f"""
    place=.docker
    case $(PATH={STANDARD_PATH}:/snap/bin; command -v docker) in /snap/*) place=snap/docker/current/.docker ;; esac
    for user in root $(sed -n 's/^docker:.*://p' /etc/group | tr , ' '); do
        folder=$(awk -F: -v user="$user" '$1 == user {{ print $6 }}' /etc/passwd)/$place
        grep -oE '"[A-Za-z0-9./:_-]+"[[:space:]]*:[[:space:]]*[{{]' "$folder/config.json" | cut -d '"' -f 2 |
            while read -r registry; do printf '%s %s\\n' "$registry" "$folder"; done
    done
"""
LOGINS = Query(argv=["sh", "-c", _LOGINS], seconds=docker.SECONDS)
#: No command of the client shows this route of the engine, so the request goes through the client's plain connection.
#: The engine gives up when its input ends; the empty lines keep that open, and end when the client has.
_ASK_ENGINE = """
    name=$1; shift
    {
        printf 'GET /distribution/%s/json HTTP/1.0\\r\\n\\r\\n' "$name"
        while { sleep 0.2 || sleep 1; } && echo; do :; done
    } | "$@"
"""
#: The timeouts in a row after which a registry is not asked for further tags, and how Go's HTTP client reports one.
MAX_TIMEOUTS = 2
_TIMEOUT = re.compile(r"i/o timeout|Client\.Timeout|handshake timeout|deadline exceeded")
_PORTS = {"http": 80, "https": 443}


def logins(result: QueryResult) -> dict[str, str]:
    """Return for each registry the folder with a login, root's first."""
    found: dict[str, str] = {}
    for line in result.output.splitlines() if result.code is not None else ():
        address, _, folder = line.partition(" ")
        host = address.rpartition("//")[2].partition("/")[0]
        found.setdefault(DEFAULT_REGISTRY if host == f"index.{DEFAULT_REGISTRY}" else host, folder)
    return found


class Newest(NamedTuple):
    """The newest digest of a tag and whether it names the image that runs; or else the problem."""

    digest: str = ""
    is_same: bool = False
    problem: str = ""


@dataclass
class Asker:
    """Asks for tags in one guest, each once.

    The engine is asked first: it goes the way of a pull, through its mirrors and its proxy, and fetches one manifest.
    It has no logins, and does not tell the platforms of a tag apart. For those the client asks, which fetches the
    manifests of all platforms.
    """

    target: Target
    engine: Engine
    _results: dict[tuple[str, ...], QueryResult] = field(default_factory=dict)
    #: The timeouts in a row, by who was asked.
    _timeouts: Counter[str] = field(default_factory=Counter)

    def newest(self, name: ImageName, config: str, image: Image, digests: Collection[str]) -> Newest:
        """Return the newest digest of a tag; ``digests`` are those of the image that runs, and of its manifest."""
        tagged, problem = _engine_answer(self._run(f"engine for {name.registry}", _engine_query(name)))
        if tagged in digests:
            return Newest(tagged, is_same=True)
        wanted = replace(name, tag="", digest=tagged) if tagged else name
        for source, is_insecure in self._sources(wanted):
            result = self._run(source.registry, self._client_query(source, config, is_insecure=is_insecure))
            if result.code == 0 and result.complete:
                return self._of_platform(result.output, image, digests, tagged)
        if tagged:
            return Newest(tagged)
        # With a login the engine's refusal says nothing.
        reason = problem if problem and not config else docker.failure(result)
        return Newest(problem=f"The guest got no answer from the registry: {reason}")

    def _run(self, asked: str, query: Query) -> QueryResult:
        """Run a query, unless a firewall seems to drop them all: each would then hold the job up."""
        key = tuple(query.argv)
        if key not in self._results:
            if self._timeouts[asked] >= MAX_TIMEOUTS:
                return QueryResult(code=None, output="", timed_out=True)
            (result,) = run_queries(self.target, [query])
            is_silent = result.timed_out or _TIMEOUT.search(result.output) is not None
            self._timeouts[asked] = self._timeouts[asked] + 1 if is_silent else 0
            self._results[key] = result
        return self._results[key]

    def _sources(self, name: ImageName) -> Iterator[tuple[ImageName, bool]]:
        """Yield the names under which the engine looks for an image, each with whether it does so without TLS."""
        mirrors = (self.engine.registries or {}).get("Mirrors") if name.registry == DEFAULT_REGISTRY else None
        for url in mirrors if isinstance(mirrors, list) else ():
            # The client cannot name a mirror whose URL has a path.
            if found := re.fullmatch(r"(https?)://([A-Za-z0-9][A-Za-z0-9.:-]*)/?", str(url)):
                host = found[2] if re.search("[.:]", found[2]) else f"{found[2]}:{_PORTS[found[1]]}"
                yield replace(name, registry=host), found[1] == "http" or _is_insecure(found[2], self.engine)
        yield name, _is_insecure(name.registry, self.engine)

    def _client_query(self, name: ImageName, config: str, *, is_insecure: bool) -> Query:
        """Return the query for the manifests of a tag; it pulls nothing, but a registry may count it as a pull."""
        proxy = self.engine.proxy
        # The engine hides the password of its proxy.
        through = [f"HTTPS_PROXY={proxy}", f"NO_PROXY={self.engine.no_proxy}"] if proxy and "@" not in proxy else []
        arguments = ["manifest", "inspect", "--verbose", *(["--insecure"] if is_insecure else []), str(name)]
        return docker.with_errors(docker.command(*arguments, config=config, environment=through), 128 * 1024)

    def _of_platform(self, output: str, image: Image, digests: Collection[str], tagged: str) -> Newest:
        """Return the manifest for the platform of an image; only the classic store has its configuration as ID."""
        with suppress(ValueError, KeyError, TypeError, AttributeError, RecursionError):
            found = json.loads(output)
            entries = [entry for entry in (found if isinstance(found, list) else [found]) if _fits(entry, image)]
            same = [
                entry
                for entry in entries
                if entry["Descriptor"]["digest"] in digests or _manifest(entry)["config"]["digest"] == image.id
            ]
            if entries and DIGEST.fullmatch(digest := (same or entries)[0]["Descriptor"]["digest"]):
                is_blind = self.engine.uses_containerd_store and set(digests) <= {image.id}
                if is_blind and not same and not tagged:
                    return Newest(problem="This version of Docker does not say which manifest of the image runs.")
                return Newest(digest, bool(same))
        return Newest(problem=f"The registry has no image of this tag for the platform {image.architecture[:32]}.")


def _engine_query(name: ImageName) -> Query:
    return Query(
        argv=["sh", "-c", _ASK_ENGINE, "sh", str(name), *docker.command("system", "dial-stdio")],
        seconds=docker.SECONDS,
        max_output=32 * 1024,
    )


def _engine_answer(result: QueryResult) -> tuple[str, str]:
    """Return the digest in the engine's response, or else its message if it has one."""
    with suppress(ValueError, KeyError, TypeError, AttributeError, RecursionError):
        body = json.loads(result.output.partition("\r\n\r\n")[2])
        if message := body.get("message"):
            return "", plain(" ".join(message.split()))[:300]
        if DIGEST.fullmatch(digest := body["Descriptor"]["digest"]):
            return digest, ""
    return "", ""


def _fits(entry: Mapping[str, Any], image: Image) -> bool:
    platform = entry["Descriptor"].get("platform", {})
    has_variant = not image.variant or platform.get("variant", image.variant) == image.variant
    return (platform.get("os"), platform.get("architecture")) == ("linux", image.architecture) and has_variant


def _manifest(entry: Mapping[str, Any]) -> Any:
    return entry.get("OCIManifest") or entry["SchemaV2Manifest"]


def _is_insecure(registry: str, engine: Engine) -> bool:
    """Return whether the engine itself reaches a registry without TLS."""
    settings, host = engine.registries or {}, registry.partition(":")[0]
    with suppress(ValueError, TypeError, AttributeError):
        if (settings.get("IndexConfigs") or {}).get(registry, {}).get("Secure") is False:
            return True
        address = ipaddress.ip_address("127.0.0.1" if host == "localhost" else host)
        return any(address in ipaddress.ip_network(text) for text in settings.get("InsecureRegistryCIDRs") or ())
    return False
