"""What Proxmox VE 9.2 answered for a thin pool at which LVM refused new volumes: 5 % of data, 80 % of metadata."""

import json
from pathlib import Path

_LINES = Path(__file__).with_name("pve-9.2-thin-pool.ndjson").read_text().splitlines()
STATUS, THIN_POOLS = (json.loads(line)["body"]["data"] for line in _LINES)
