"""Refused forms."""

import re

from fastapi.testclient import TestClient

from tests.support.operator_client import submit


def test_the_input_is_kept_and_the_field_is_marked(console: TestClient) -> None:
    fields = {"guest_id": "guest-100", "package": "two words", "reason": 'a "long" story'}
    page = submit(console, "/console/guests/guest-100", "/console/holds", **fields)
    assert page.status_code == 422
    assert 'role="alert">Package: ' in page.text
    assert re.findall(r'name="(\w+)"[^>]*aria-invalid="true"[^>]*value="(.*?)"', page.text) == [
        ("package", "two words")
    ]
    assert 'value="a &#34;long&#34; story"' in page.text
