import pytest

from nanny_ops.errors import NotFound
from tests.unit.control.assistant.site import Site


def test_all_fields_must_match(known: Site) -> None:
    assert known.call("inventory_search", targets=["w*"], tags=["PROD"], exclude=["102"]).subjects == ["web1"]


@pytest.mark.parametrize(
    ("field", "name", "meant"), [("targets", "wikki", "wiki"), ("exclude", "db2", "db1"), ("tags", "prd", "prod")]
)
def test_a_misspelt_name_is_an_error(known: Site, field: str, name: str, meant: str) -> None:
    with pytest.raises(NotFound, match=f"Did you mean {meant}"):
        known.call("inventory_search", **{field: [name]})
