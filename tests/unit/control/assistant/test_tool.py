import pytest

from nanny_ops.control.assistant import registry
from nanny_ops.errors import ValidationFailed
from tests.unit.control.assistant.site import Site


@pytest.mark.parametrize(
    "arguments",
    [{"dayz": 1}, {"days": float("nan")}, {"days": 10**400}, {"tags": ["\0"]}, {"tags": ["\ud800"]}, {"\ud800": 1}, []],
    ids=range(7),
)
def test_bad_arguments_are_refused(arguments: object) -> None:
    with pytest.raises(ValidationFailed):
        registry.find("cert_expiry").parse(arguments)


def test_a_tally_says_all_only_if_all_are_known(known: Site) -> None:
    assert known.call("reboot_required", targets=["web*"]).summary == "All 2 containers need no reboot."
    assert known.call("reboot_required", kind="lxc").summary.startswith(
        "3 containers need no reboot. Unknown for backup"
    )
