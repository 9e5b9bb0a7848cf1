"""What a node's packages and a container's configuration tell its patch script."""

import pytest

from nanny_ops.machine.procedure.node_limits import limits

NESTED = "features: keyctl=1,nesting=1\nostype: debian\nrootfs: thin:vm-100-disk-0\n"


def status(lxc: str, container: str) -> str:
    stanza = "Package: {}\nStatus: install ok installed\nVersion: {}\n\n"
    return stanza.format("lxc-pve", lxc) + stanza.format("pve-container", container)


@pytest.mark.parametrize(
    ("installed", "config", "expected"),
    [
        (status("6.0.5-3", "6.0.18"), NESTED, []),
        (status("6.0.0-2", "5.3.3"), NESTED, []),
        (status("6.0.4-2", "6.0.9"), NESTED, ["old-lxc", "old-pve-container"]),
        (status("6.0.0-1", "5.3.3"), NESTED, ["old-lxc"]),
        (status("6.0.5-1", "6.0.18"), f"{NESTED}lxc.apparmor.profile: unconfined\n", []),
        (status("6.0.5-3", "6.0.18"), f"ostype: debian\nrootfs: x\n\n[before]\n{NESTED}", ["no-nesting"]),
        ("", "", []),
    ],
)
def test_limits_follow_the_versions_of_the_node(installed: str, config: str, expected: list[str]) -> None:
    assert limits(installed, config) == expected
