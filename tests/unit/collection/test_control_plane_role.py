"""The role ``control_plane`` knows the settings that there are."""

from typing import Any

import pytest
import yaml

from nanny_ops.control.settings import SETTINGS, Setting
from tests.support.tree import ROOT
from tests.unit.collection.test_agent_role import evaluated

SPECS = ROOT / "ansible/collections/ansible_collections/nanny/ops/roles/control_plane/meta/argument_specs.yml"
#: Written by the role from variables of their own, fixed by the units, or no setting for a file.
NOT_GIVEN = {"host", "port", "public_url", "tls_cert", "tls_key", "behind_proxy", "data_dir", "backup_dir"}
NOT_GIVEN |= {"database_url", "secret_key", "llm_api_key", "oidc_client_secret"}
#: What Ansible calls the types of settings; all others are texts.
TYPES = {"number": "int", "true or false": "bool", "path": "path"}


def described(row: Setting) -> dict[str, Any]:
    """Describe a setting as the role's specification does."""
    return {"description": row.help, "type": TYPES.get(row.kind, "str")}


def test_role_options_match_the_control_plane_settings() -> None:
    role = yaml.safe_load(SPECS.read_text())["argument_specs"]["main"]["options"]
    options = role["control_plane_settings"]["options"]
    given = {name: {key: body[key] for key in ("description", "type")} for name, body in options.items()}
    assert given == {row.key: described(row) for row in SETTINGS if row.key not in NOT_GIVEN}


@pytest.mark.parametrize(("authority", "file"), [("-----BEGIN", "/site/nanny-ops-ca.pem"), ("", "")])
def test_ca_file_is_used_only_when_a_ca_certificate_exists(authority: str, file: str) -> None:
    *_, agents, end, set_up, _, _ = yaml.safe_load((SPECS.parents[3] / "playbooks/site.yml").read_text())
    told = {"inventory_dir": "/site", "control_plane_ca_certificate": authority}
    named = [
        agents["roles"][1]["agent_operator_ca_file"],
        *(play["vars"]["control_plane_ca_file"] for play in (end, set_up)),
    ]
    assert [evaluated(one, **told, site_plane=told) for one in named] == [file] * 3
