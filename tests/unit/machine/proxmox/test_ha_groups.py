"""The HA groups of Proxmox VE 8 and the rules of 9, from which rollouts learn the members of a service."""

from typing import Any

from nanny_ops.machine.proxmox import sections

SERVICE = {"id": "service:vm:100", "type": "service", "sid": "vm:100"}


def groups(answers: dict[str, Any]) -> list[str]:
    [section] = [section for section in sections.CLUSTER if section.name == "cluster.ha"]
    return section.read(lambda path: answers[path.removeprefix("cluster/ha/")], sections.Subject(""))["ha"][0]["groups"]


def test_release_8_names_the_group_in_the_status() -> None:
    assert groups({"status/current": [SERVICE | {"group": "db"}]}) == ["db"]


def test_release_9_has_rules() -> None:
    rules = [
        {"rule": "apart", "resources": "ct:101,vm:100"},
        {"rule": "off", "resources": "vm:100", "disable": 1},
        {"rule": "other", "resources": "vm:1000"},
    ]
    assert groups({"status/current": [SERVICE | {"failback": 1}], "rules": rules}) == ["apart"]
