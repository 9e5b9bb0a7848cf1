"""Requests that the client, the command and the agent of the released commit 4420c80f have sent.

They were recorded by a server on loopback. ``$name`` stands for an id or a host name; the token is left out, and the
facts of the recording machine are replaced.
"""

import json
from string import Template
from typing import Any

from fastapi.testclient import TestClient

from tests.support.tree import ROOT

RECORDED = json.loads((ROOT / "tests/recorded/requests-4420c80f.json").read_text())


def send(api: TestClient, name: str, token: str = "", **values: str) -> dict[str, Any]:
    """Send a recorded request, by default with the client's own token, and return the answer; it must be accepted."""
    request = RECORDED[name]
    headers = dict(request["headers"])
    if token:
        headers["Authorization"] = f"Bearer {token}"
    path = Template(request["path"]).substitute(values)
    body = Template(request["body"]).substitute(values)
    return api.request(request["method"], path, content=body, headers=headers).raise_for_status().json()
