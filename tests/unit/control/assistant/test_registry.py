import re
from dataclasses import replace

import pytest

from nanny_ops.control.assistant import registry
from nanny_ops.errors import NotFound
from tests.unit.control.assistant.site import Site

REQUIRED = {"packages": ["openssl"], "setting": "lock", "text": "disk", "issue": "It is slow."}


@pytest.mark.parametrize("name", registry.TOOLS)
def test_another_team_learns_nothing(known: Site, name: str) -> None:
    known.person = replace(known.person, roles={"other": "admin"})
    required = registry.find(name).describe().input_schema.get("required", [])
    try:
        told = repr(known.call(name, **{key: REQUIRED[key] for key in required}))
    except NotFound as error:
        told = error.message
    assert not re.search(r"pve\d|web\d|alpha|0\.64", told)


def test_rows_are_limited_and_counted(known: Site) -> None:
    found = known.call("inventory_search", limit=2)
    assert (len(found.rows), found.total, len(found.subjects)) == (2, 9, 9)
