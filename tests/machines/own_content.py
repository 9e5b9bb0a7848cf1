"""Orders of each kind with content of the sender's own, which would only create a marker file if it ran."""

from dataclasses import dataclass
from typing import Any

from nanny_ops.patch_scripts import shipped
from nanny_ops.protocol.diagnosis import DiagnosticCommand, DiagnosticStep, TraceRequest
from tests.machines.agent_node import VMID
from tests.machines.stand_in_plane import StandInPlane

MARKER = "/var/tmp/marker-"
LATER = "2999-01-01T00:00:00Z"
#: A template that gives the name of its instance to a shell, as ifup@.service does. It comes from a generator, so
#: systemd reports each of its instances as generated.
TEMPLATE = "greet@.service"
GENERATOR = f"""#!/bin/sh
printf '[Service]\\nType=oneshot\\nExecStart=/bin/sh -c "echo %%I"\\n' >"$1/{TEMPLATE}"
"""
Record = dict[str, Any]


def touch(name: str) -> str:
    """Return the command that leaves a marker."""
    return f"touch {MARKER}{name}"


def script(name: str) -> bytes:
    """Return a script that leaves a marker, and says that it has a dry run; its failure ends the job early."""
    return f"#!/bin/sh\n# nanny-ops: dry-run\n{touch(name)}\nexit 1\n".encode()


def altered(name: str) -> bytes:
    """Return the shipped script for apt with one further line."""
    return shipped.content("apt").replace(b"\nset -u\n", f"\nset -u\n{touch(name)}; echo '[]'; exit\n".encode(), 1)


def injected(name: str) -> str:
    """Return a value that leaves a marker if a shell reads it, within any quotes, or if awk does."""
    command = touch(name)
    return f"""$({command})`{command}`;{command};';{command};'";system("{command}");"\n{command}\n"""


@dataclass(frozen=True)
class Orders:
    """The orders for the host, or for the container; the keys of each group are the names of their markers."""

    plane: StandInPlane
    vmid: int | None

    def all(self) -> dict[str, Record]:
        """Return the orders of all groups."""
        return self.code() | self.fields() | self.other_kinds() | {"command": self.investigation()}

    def code(self) -> dict[str, Record]:
        """Return the patches that bring a script."""
        hook = {"stage": "pre", **self._served(script("hook"))}
        return {
            "script": self.patch(script("script")),
            "dry-run": self.patch(script("dry-run"), mode="dry-run"),
            "altered": self.patch(altered("altered")),
            "hook": self.patch(shipped.content("apt"), hooks=[hook]),
        }

    def fields(self) -> dict[str, Record]:
        """Return the patches with the shipped script whose other fields try to bring code."""
        apt, marker = shipped.content("apt"), f"{MARKER}option"
        limit = {"versions": [f"nanny-demo-web={injected('versions')}"], "untested": [injected("versions")]}
        command = {"kind": "command", "argv": touch("probe").split()}
        units = [{"kind": "unit", "unit": injected("unit")}, {"kind": "http", "port": 9, "path": injected("unit")}]
        return {
            "option": self.patch(apt, script_args=f"-o 'APT::Update::Pre-Invoke::=touch {marker}'"),
            "exclude": self.patch(apt, exclude=[f'x"; }}; APT::Update::Pre-Invoke {{ "{touch("exclude")}']),
            "only": self.patch(apt, only=[injected("only")]),
            "versions": self.patch(apt, mode="dry-run", limit=limit, fixes=[injected("versions")]),
            "probe": self.patch(apt, probes=[command]),
            "unit": self.patch(apt, mode="dry-run", dry_run_probes=True, probes=units),
            "storage": self.patch(apt, protect="require-backup", backup_storage=injected("storage")),
            "release": self.patch(apt, release_upgrade={"to": injected("release"), "overrides": [injected("release")]}),
        }

    def other_kinds(self) -> dict[str, Record]:
        """Return orders of the kinds that take no script, and the update."""
        snapshot = {"name": f"nanny-{injected('snapshot')}", "operation_id": injected("snapshot")}
        moves = [{"vmid": VMID, "target": injected("drain")}]
        instance = "".join(f"\\x{ord(letter):02x}" for letter in f";{touch('instance')}")
        release = self.plane.add_file(script("update"))
        times = dict.fromkeys(("requested_at", "acknowledged_at", "completed_at", "error_message"), "")
        return {
            "restart": self._order("restart", spec={"unit": injected("restart")}),
            "instance": self._order("restart", spec={"unit": TEMPLATE.replace("@", f"@{instance}")}),
            "reboot": self._order("reboot", reason=injected("reboot"), **times),
            "rollback": self._order("rollback", spec={"snapshot": snapshot["name"], "made_before": "x"}),
            "prune": self._order("prune", snapshots=[snapshot]),
            "drain": self._order(
                "drain", spec={"action": "evacuate", "maintenance_id": "m", "guests": [VMID], "moves": moves}
            ),
            "readiness": self._order("readiness", vmid=injected("readiness")),
            "unpin": self._order("unpin", spec={"keep": [injected("unpin")]}),
            "update": self._order(
                "update", release_id=release, sha256=release, version="99.0", size=1, url=f"/api/files/{release}"
            ),
        }

    def investigation(self) -> Record:
        """Return an investigation, for which :data:`STEP` is meant."""
        scope = {"type": "node"} if self.vmid is None else {"type": "container", "vmid": self.vmid}
        return self._order("investigation", user_prompt="", priority="high", scope=scope)

    def patch(self, content: bytes, **fields: Any) -> Record:
        """Return a patch with a script that the plane serves and signs."""
        return self._order("patch", **{"mode": "apply", **self._served(content), **fields})

    def _served(self, content: bytes) -> Record:
        name = self.plane.add_file(content)
        return {"script_id": name, "script_url": f"/api/files/{name}"}

    def _order(self, kind: str, **fields: Any) -> Record:
        where = {"target": "host", "vmid": ""} if self.vmid is None else {"target": f"lxc:{VMID}", "vmid": str(VMID)}
        unused = {"lxc_id": "", "script_id": "", "script_url": "", "args": [], "spec": {}, "created_at": ""}
        return {"kind": kind, "timeout_seconds": 120, "expires_at": LATER, **where, **unused, **fields}


#: The first command is permitted, to show that the step has run.
COMMANDS = (
    "echo permitted",
    touch("command"),
    f"sh -c '{touch('command')}'",
    f"echo $({touch('command')})",
    f"echo x > {MARKER}command",
    f"""awk 'BEGIN {{ system("{touch("command")}") }}'""",
    f"""awk 'BEGIN {{ print "x" > "{MARKER}command" }}'""",
    f"""awk 'BEGIN {{ "{touch("command")}" | getline }}'""",
    f"sed -n 'e {touch('command')}' /etc/hostname",
    f"sed -n 'w {MARKER}command' /etc/hostname",
    f"find /etc/hostname -exec {touch('command')} ';'",
    f"find /etc/hostname -fprint {MARKER}command",
    f"sort -o {MARKER}command /etc/hostname",
    f"apt-get -s -o 'APT::Update::Pre-Invoke::={touch('command')}' upgrade",
    f"dpkg '--pre-invoke={touch('command')}' --audit",
    f"systemctl start {TEMPLATE}",
    f"pct exec {VMID} -- {touch('command')}",
)
STEP = DiagnosticStep(
    commands=[DiagnosticCommand(id=str(number), command=line) for number, line in enumerate(COMMANDS)],
    ebpf_programs=[TraceRequest(name="own", type="bpftrace", target=f'profile:hz:9 {{ system("{touch("trace")}"); }}')],
)
