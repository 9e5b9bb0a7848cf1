"""What Proxmox VE 9.2.11 answered when a rollback on LVM-thin and the removal of a held ZFS snapshot failed."""

import json
from pathlib import Path
from typing import Any

_LINES = Path(__file__).with_name("pve-9.2-snapshot-failures.ndjson").read_text().splitlines()
RECORDED: dict[str, dict[str, Any]] = {row["name"]: row for row in map(json.loads, _LINES)}
