"""The manual in the console."""

import re

import pytest
from fastapi.testclient import TestClient

from nanny_ops.control.console import manual

#: The pages that the two releases of 0.3.0 have served.
RELEASED = """
README administration after-a-failure agents ansible ansible-reference applications backup chat cli concepts console
cost cve-report cves development/chat-api development/client development/diagnosis-benchmark development/lab
development/molecule development/releasing development/verdict-benchmark development/wire diagnosis-rules documents
ebpf findings fleet getting-started health-check install investigations maintenance models notifications outcomes
patch-scripts patching playbook-reference playbooks policy privileges proxmox reference/api reference/commands
reference/diagnostic-commands reference/lab-calls reference/records reference/rules rehearsal release-upgrades
rollouts schedules settings several-planes signatures tested timers
"""


def test_links_and_images_lead_to_what_is_served(console: TestClient) -> None:
    names = ("README.md", "fleet.md", "install.md", "patching.md", "development/lab.md")
    text = "".join(map(manual.to_html, names))
    links = set(re.findall(r'(?:href|src)="(?!#|https?:)([^"#]*)', text))
    served = {f"/console/manual/{name.removesuffix('.md')}" for name in manual.files()}
    assert len(links) > 30
    assert links <= {*served, "/console/manual"}
    assert "<td>CONTRIBUTING, " in text, "a file of the source is only named"
    assert "&lt;!--" not in text
    assert " style=" not in text
    assert console.get("/console/manual/images/overview.webp").headers["content-type"] == "image/webp"
    assert "<h1>Manual</h1>" in console.get("/console/manual").text


@pytest.mark.parametrize("name", ["nowhere", "images", "..%2Fpyproject.toml", "..%2FCONTRIBUTING"])
def test_unknown_or_traversal_manual_path_is_404(console: TestClient, name: str) -> None:
    answer = console.get(f"/console/manual/{name}")
    assert answer.status_code == 404
    assert "The manual has no such page" in answer.text


def test_a_page_of_a_released_manual_redirects_to_an_existing_section(console: TestClient) -> None:
    for name in RELEASED.split():
        if f"{name}.md" in manual.files():
            continue
        answer = console.get(f"/console/manual/{name}", follow_redirects=False)
        page, _, anchor = answer.headers["location"].removeprefix("/console/manual/").partition("#")
        assert f"{page}.md" in manual.files(), name
        assert not anchor or f' id="{anchor}"' in manual.to_html(f"{page}.md"), name
    assert "<h1>Permissions and security</h1>" in console.get("/console/manual/policy.md").text
