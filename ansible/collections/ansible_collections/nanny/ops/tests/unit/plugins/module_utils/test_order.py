# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A host may claim only the agent that has its name or address."""

from __future__ import annotations

from types import SimpleNamespace

import pytest
from ansible_collections.nanny.ops.plugins.module_utils.control_plane import ControlPlaneError
from ansible_collections.nanny.ops.plugins.module_utils.order import claimed_agent

AGENTS = {
    "one": {"hostname": "pve1.example.com", "all_ips": ["192.0.2.1", "2001:db8::1", "172.17.0.1"], "status": "active"},
    "two": {"hostname": "pve2", "all_ips": ["192.0.2.2", "172.17.0.1"], "status": "active"},
}
PLANE = SimpleNamespace(ask=lambda name, agent_id: AGENTS[agent_id], every=lambda name: AGENTS.values())


@pytest.mark.parametrize("host", ["pve1", "PVE1.example.com", "192.0.2.1", "2001:DB8::1"])
def test_a_host_is_known_by_its_name_or_address(host):
    assert claimed_agent(PLANE, "one", host) is AGENTS["one"]


@pytest.mark.parametrize("host", ["pve2", "pve1.example.org", "192.0.2.2", "172.17.0.1"])
def test_another_or_a_shared_name_or_address_is_refused(host):
    with pytest.raises(ControlPlaneError, match="nanny_agent_id"):
        claimed_agent(PLANE, "one", host)
