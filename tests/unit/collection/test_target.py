"""A task names its guest by name or VMID alone."""

from unittest.mock import Mock

import pytest
from ansible_collections.nanny.ops.plugins.module_utils.control_plane import ControlPlaneError
from ansible_collections.nanny.ops.plugins.module_utils.order import target_of
from ansible_collections.nanny.ops.plugins.modules import downgrade, investigation, order, release_upgrade


@pytest.mark.parametrize("spec", [downgrade.SPEC, investigation.SPEC, order.SPEC, release_upgrade.SPEC])
def test_a_name_or_vmid_is_a_guest_and_never_the_host(spec: dict[str, object]) -> None:
    plane, options = Mock(), dict.fromkeys(spec)
    plane.every.return_value = [{"name": "web1", "vmid": 100, "node": "pve1", "agent_id": "a1"}]
    for given in ({"guest": "web1"}, {"guest": "100"}, {"vmid": 100}):
        assert target_of(plane, options | given) == {"agent_id": "a1", "vmid": 100}
    for name in ("pve1", "", None):
        with pytest.raises(ControlPlaneError):
            target_of(plane, options | {"guest": name})
