"""A mistyped filter must not give an auditor other rows."""

import pytest
from fastapi.testclient import TestClient

from tests.support.operator_client import sign_in_as


@pytest.mark.parametrize(
    ("path", "query"),
    [
        ("package-history", "vmid=101&since=2026-01-01&limit=5&offset=0"),
        ("package-history/export", "vmid=101&outcome=ok"),
        ("audit", "object=x&limit=5"),
        ("audit/export", ""),
        ("cve-report", "format=csv&cve="),
    ],
)
def test_an_unknown_parameter_is_refused_and_the_known_ones_are_not(fleet: TestClient, path: str, query: str) -> None:
    admin = sign_in_as(fleet, "admin")
    assert admin.get(f"/api/{path}?{query}").status_code == 200
    refused = admin.get(f"/api/{path}?{query}&guest=101")
    assert (refused.status_code, "There is no parameter 'guest'" in refused.text) == (422, True)
