"""Rendering."""

import re

from fastapi.testclient import TestClient

from nanny_ops.control.console.view import TEMPLATES
from tests.support.operator_client import submit


def test_no_template_has_inline_script_or_style() -> None:
    for name in TEMPLATES.list_templates(["html"]):
        source, *_ = TEMPLATES.loader.get_source(TEMPLATES, name)
        assert not re.search(r'<style|<script(?![^>]* src=)|\s(style|on[a-z]+)="', source), name


def test_times_are_in_the_zone_of_the_browser(console: TestClient) -> None:
    for zone, name in (("Asia/Tokyo", "JST"), ("../x", "UTC"), ("Asia", "UTC"), ("", "UTC")):
        console.cookies["nanny_zone"] = zone
        assert f" {name}</time>" in console.get("/console/agents/a1").text


def test_a_notice_is_shown_once_and_cannot_be_planted(console: TestClient) -> None:
    assert 'id="notice"' in submit(console, "/device", "/console/agents/a2/revoke").text
    assert 'id="notice"' not in console.get("/device").text
    console.cookies["nanny_notice"] = "00.planted"
    assert "planted" not in console.get("/device").text
