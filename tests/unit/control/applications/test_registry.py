"""Tokens, and the addresses that a guest's image may not lead to. Resolver and transport are fakes."""

import asyncio
from collections.abc import Callable

import httpx
import pytest

from nanny_ops.control.applications import question, registry
from nanny_ops.control.applications.connection import bearer_challenge
from nanny_ops.control.applications.store import Answer
from nanny_ops.control.settings import Settings
from nanny_ops.control.support import outbound
from tests.unit.control.applications.distribution import Distribution
from tests.unit.control.applications.site import INDEX, ONE

FOUND = httpx.Response(200, headers={"docker-content-digest": ONE, "content-type": INDEX})
#: The tests take only this loopback address for a public one.
PUBLIC = "127.0.0.9"


@pytest.fixture
def one_public_address(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(outbound, "_is_public", lambda address: address == PUBLIC)


def ask(image: str, *responses: httpx.Response) -> tuple[Answer, list[httpx.Request]]:
    seen: list[httpx.Request] = []

    async def resolve(host: str) -> list[str]:
        return [PUBLIC if host.endswith("public.test") else "127.0.0.2"]

    def answer(request: httpx.Request) -> httpx.Response:
        seen.append(request)
        return responses[len(seen) - 1]

    asked = registry.Round(Settings(), outbound.Network(resolve, httpx.MockTransport(answer)))
    return asyncio.run(asked.ask(parsed(image))), seen


def parsed(image: str) -> question.Question:
    found = question.parse(image)
    assert found is not None
    return found


def challenge(realm: str) -> httpx.Response:
    return httpx.Response(401, headers={"www-authenticate": f'Bearer realm="{realm}",service="hub"'})


@pytest.mark.usefixtures("one_public_address")
def test_a_public_image_is_asked_for_with_an_anonymous_token_and_no_manifest_is_fetched() -> None:
    token = httpx.Response(200, json={"token": "anonymous"})
    answer, seen = ask("public.test/team/app", challenge("https://auth.public.test/token"), token, FOUND)
    assert answer == Answer(digest=ONE, is_index=True)
    assert [request.method for request in seen] == ["HEAD", "GET", "HEAD"]
    assert dict(seen[1].url.params) == {"service": "hub", "scope": "repository:team/app:pull"}
    assert (seen[2].headers["authorization"], seen[2].headers["accept"].count("+json")) == ("Bearer anonymous", 4)


@pytest.mark.parametrize("image", ["inside.test/app", "localhost/app", "127.0.0.1:5000/app"])
def test_a_registry_at_a_private_address_is_left_to_the_guest(image: str) -> None:
    answer, seen = ask(image)
    assert (seen, answer.digest, answer.is_for_guests) == ([], "", True)
    assert "image_registries" in answer.problem
    assert answer.is_temporary is True


@pytest.mark.usefixtures("one_public_address")
@pytest.mark.parametrize(
    "response",
    [
        challenge("https://inside.test/token"),
        challenge("http://auth.public.test/token"),
        challenge("file:///token"),
        httpx.Response(307, headers={"location": "https://inside.test/v2/"}),
    ],
)
def test_a_public_registry_cannot_send_the_control_plane_to_a_private_address(response: httpx.Response) -> None:
    answer, seen = ask("public.test/app", response)
    assert len(seen) == 1
    assert answer.digest == ""
    assert answer.problem


@pytest.mark.parametrize(
    "header",
    [
        'Bearer realm="https://a.test/t",service="hub",scope="repository:a:pull,push", Basic realm="Gitea"',
        'Basic realm="a, Bearer realm=b", bearer Realm="https://a.test/t", service=hub, scope="repository:a:pull,push"',
    ],
)
def test_the_bearer_challenge_is_found_beside_another(header: str) -> None:
    assert bearer_challenge(header) == {
        "realm": "https://a.test/t",
        "service": "hub",
        "scope": "repository:a:pull,push",
    }


@pytest.mark.usefixtures("one_public_address")
def test_after_a_redirect_the_token_has_the_scope_of_the_challenge_and_goes_only_to_its_host() -> None:
    header = 'Bearer realm="https://auth.public.test/token",scope="repository:moved/app:pull"'
    answer, seen = ask(
        "public.test/app",
        httpx.Response(302, headers={"location": "https://real.public.test/v2/moved/app/manifests/latest"}),
        httpx.Response(401, headers=[("www-authenticate", header), ("www-authenticate", 'Basic realm="Registry"')]),
        httpx.Response(200, json={"access_token": "anonymous"}),
        httpx.Response(307, headers={"location": "https://cache.public.test/manifest"}),
        FOUND,
    )
    assert (answer.digest, dict(seen[2].url.params)) == (ONE, {"scope": "repository:moved/app:pull"})
    assert [(request.headers["host"], "authorization" in request.headers) for request in seen[3:]] == [
        ("real.public.test", True),
        ("cache.public.test", False),
    ]


@pytest.mark.usefixtures("one_public_address")
def test_a_token_that_is_refused_is_not_fetched_again() -> None:
    refusal = challenge("https://auth.public.test/token")
    answer, seen = ask("public.test/app", refusal, httpx.Response(200, json={"token": "anonymous"}), refusal)
    assert len(seen) == 3
    assert answer.is_for_guests is True
    assert "without a login" in answer.problem


def ask_for_three(registry_name: str, respond: Callable[[httpx.Request], httpx.Response]) -> list[Answer]:
    async def resolve(_host: str) -> list[str]:
        return [PUBLIC]

    async def ask_all() -> list[Answer]:
        asked = registry.Round(Settings(), outbound.Network(resolve, httpx.MockTransport(respond)))
        return [await asked.ask(parsed(f"{registry_name}/team/{name}")) for name in "abc"]

    return asyncio.run(ask_all())


@pytest.mark.usefixtures("one_public_address")
@pytest.mark.parametrize("fault", [412, 400, 500, httpx.ReadTimeout("slow"), httpx.ConnectError("refused")])
def test_the_error_of_one_image_is_not_given_to_the_others(fault: int | Exception) -> None:
    def respond(request: httpx.Request) -> httpx.Response:
        if "/team/a/" not in request.url.path:
            return httpx.Response(200, headers=FOUND.headers)
        if isinstance(fault, Exception):
            raise fault
        return httpx.Response(fault)

    assert [answer.digest for answer in ask_for_three("public.test", respond)] == ["", ONE, ONE]


@pytest.mark.usefixtures("one_public_address")
@pytest.mark.parametrize("registry_name", ["public.test", "docker.io"])
@pytest.mark.parametrize("fault", [httpx.ConnectTimeout("dropped"), httpx.ConnectError("refused"), None])
def test_a_registry_that_is_silent_or_limits_the_rate_is_left_alone(
    registry_name: str, fault: Exception | None
) -> None:
    seen = []

    def respond(request: httpx.Request) -> httpx.Response:
        seen.append(request.url.path)
        if fault is None:
            return httpx.Response(429)
        raise fault

    answers = ask_for_three(registry_name, respond)
    assert {(answer.is_for_guests, answer.is_temporary) for answer in answers} == {(fault is not None, True)}
    assert [path for path in seen if path != "/v2/"] == ["/v2/team/a/manifests/latest"]


@pytest.mark.usefixtures("one_public_address")
async def test_a_list_that_takes_longer_than_a_round_is_read_on_in_the_next() -> None:
    served = Distribution()
    served.tags = dict.fromkeys(("1.0", "1.1", "1.2", "1.3"), served.push(amd64="1"))
    served.page_size = 1
    pages: list[str] = []

    async def resolve(_host: str) -> list[str]:
        return [PUBLIC]

    def respond(request: httpx.Request) -> httpx.Response:
        if request.url.path.endswith("tags/list"):
            pages.append(request.url.params.get("last", ""))
        return served(request)

    def new_round() -> registry.Round:
        network = outbound.Network(resolve, httpx.MockTransport(respond))
        return registry.Round(Settings(), network, clock=lambda: len(pages) * registry.LISTING_SECONDS / 2)

    first = await new_round().ask(parsed("newer public.test/app:1.0"))
    assert first.is_temporary
    assert first.newer_tag == ""
    second = await new_round().ask(parsed("newer public.test/app:1.0"), first)
    assert second.newer_tag == "1.3"
    assert pages == ["", "1.0", "1.1", "1.2"]
