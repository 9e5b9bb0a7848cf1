"""The demo's made-up CVEs: their feeds, and a service that has one until it is patched and restarted."""

import json
from dataclasses import replace

from nanny_ops.lab.demo import demo_guests
from nanny_ops.lab.demo.stage import Stage
from nanny_ops.lab.guests.simulated import Package
from nanny_ops.lab.images.deb import Deb
from nanny_ops.lab.lab import Lab

CVE, OTHER = "CVE-2099-0001", "CVE-2099-0002"
SOURCE = "made up for the demo"
INIT_SCRIPT = """#!/bin/sh
[ "$1" != status ] || { kill -0 "$(cat /run/demo-server.pid)"; exit; }
[ "$1" != restart ] || kill "$(cat /run/demo-server.pid)"
setsid demo-server infinity </dev/null >/dev/null 2>&1 &
echo $! >/run/demo-server.pid
"""
#: The lab's packages hold only text, so the program becomes a copy of sleep. An update does not restart it.
#: It keeps an old date, or the next update would take it for a change of the guest's owner.
POSTINST = """#!/bin/sh
set -e
cat /bin/sleep >/usr/bin/demo-server
touch --reference=/bin/sleep /usr/bin/demo-server
chmod 755 /usr/bin/demo-server /etc/init.d/demo-server
"""
FILES = {"usr/bin/demo-server": "", "etc/init.d/demo-server": INIT_SCRIPT}
EXPOSED = Deb("demo-server", "1.0-1", FILES, scripts={"postinst": POSTINST})
FIXED = replace(EXPOSED, version="1.0-1+deb12u1", security=True)


def expose(lab: Lab, vmid: int) -> None:
    """Give a container the vulnerable service, and offer its fix. Raises MachineError."""
    if lab.cluster.guests[vmid].real:
        demo_guests.install(lab, vmid, EXPOSED, FIXED)
        demo_guests.run_in(lab, vmid, "/etc/init.d/demo-server start")
        demo_guests.run_at_boot(lab, vmid, "/etc/init.d/demo-server start")
    else:
        guest = lab.power.simulated(vmid)
        guest.write_packages([*guest.packages(), Package(EXPOSED.name, EXPOSED.version, FIXED.version, security=True)])


def import_feeds(stage: Stage) -> None:
    """Import the feeds of CVEs and of the ends of support."""
    for name in _feeds():
        _import(stage, name)


def match(stage: Stage) -> None:
    """Match the guests' packages now and not within a minute; an import returns after a matching."""
    _import(stage, "kev")


def _feeds() -> dict[str, str]:
    def vuln(version: str, urgency: str) -> dict[str, object]:
        state = {"status": "resolved", "fixed_version": version, "urgency": urgency}
        return {"description": "Made up for the demo.", "releases": {"bookworm": state, "trixie": state}}

    tracker = {
        FIXED.name: {CVE: vuln(FIXED.version, "high")},
        "nanny-demo-tls": {OTHER: vuln("3.0.1-1+deb12u1", "medium")},
    }
    # The demo's systems stay supported on whichever day it is run.
    systems = {"debian": ("12", "13"), "proxmox-ve": ("9",)}
    ends = [
        {"name": name, "releases": [{"name": release, "eolFrom": "2099-01-01"} for release in releases]}
        for name, releases in systems.items()
    ]
    return {
        "debian": json.dumps(tracker),
        "kev": json.dumps({"vulnerabilities": [{"cveID": CVE}]}),
        "epss": f"cve,epss,percentile\n{CVE},0.9,0.99\n{OTHER},0.01,0.5\n",
        "end-of-life": json.dumps({"result": ends}),
    }


def _import(stage: Stage, name: str) -> None:
    stage.http.put(f"/api/advisory-feeds/{name}", params={"source": SOURCE}, content=_feeds()[name]).raise_for_status()
