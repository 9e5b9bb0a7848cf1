"""The manual in the console."""

import re

import pytest
from fastapi.testclient import TestClient

from nanny_ops.control.manual import content
from nanny_ops.control.manual.pages import manual
from tests.support.openapi_document import document


def test_links_and_images_lead_to_what_is_served(console: TestClient) -> None:
    names = ("README.md", "fleet.md", "install.md", "patching.md", "reference/rules.md", *content.TOP_LEVEL)
    text = "".join(manual.to_html(name, document) for name in names)
    links = set(re.findall(r'(?:href|src)="(?!#|https?:)([^"#]*)', text))
    served = {f"/console/manual/{name.removesuffix('.md')}" for name in content.files()}
    assert len(links) > 30
    assert links <= {*served, "/console/manual"}
    assert re.search(r"in\snanny_ops/diagnosis/rules", text), "a file of the source is only named"
    assert "&lt;!--" not in text
    assert " style=" not in text
    assert console.get("/console/manual/images/overview.webp").headers["content-type"] == "image/webp"
    assert "<h1>Manual</h1>" in console.get("/console/manual").text


@pytest.mark.parametrize("name", ["nowhere", "images", "..%2Fpyproject.toml", "..%2FCONTRIBUTING"])
def test_unknown_or_traversal_manual_path_is_404(console: TestClient, name: str) -> None:
    answer = console.get(f"/console/manual/{name}")
    assert answer.status_code == 404
    assert "The manual has no such page" in answer.text


@pytest.mark.parametrize(
    ("page", "generated"),
    [
        ("api", 'href="/console/manual/reference/records#rebootanswer"'),
        ("records", '<h2 id="patchrecord">'),
        ("rules", "<code>zfs-pool-degraded</code>"),
        ("diagnostic-commands", "Processes that use a file or port."),
    ],
)
def test_the_large_references_are_generated_on_request(console: TestClient, page: str, generated: str) -> None:
    assert generated in console.get(f"/console/manual/reference/{page}").text


@pytest.mark.parametrize(
    ("page", "link", "target"),
    [
        ("install.md", "../SECURITY.md", "SECURITY.md"),
        ("reference/cli.md", "../../CHANGELOG.md", "CHANGELOG.md"),
        ("SECURITY.md", "docs/install.md", "install.md"),
        ("SECURITY.md", "README.md", None),
        ("install.md", "../README.md", None),
    ],
)
def test_links_to_and_from_the_top_level_pages(page: str, link: str, target: str | None) -> None:
    assert content.link_target(page, link) == target
