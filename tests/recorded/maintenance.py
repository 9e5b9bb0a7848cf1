"""Answers of a three-node Proxmox VE 9.2.11 with HA while its nodes were drained, as ``scrub.py`` leaves them."""

import json
from pathlib import Path
from typing import Any

_LINES = Path(__file__).with_name("pve-9.2-maintenance.ndjson").read_text().splitlines()
RECORDED: dict[str, dict[str, Any]] = {row["name"]: row for row in map(json.loads, _LINES)}
