"""A team that has one of everything, and every kind of principal inside and outside of it."""

import itertools
import json
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from datetime import timedelta
from functools import cache
from pathlib import Path
from typing import Any

from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

from nanny_ops.control.accounts import users
from nanny_ops.control.findings import tracking
from nanny_ops.control.legacy.order import file_name
from nanny_ops.protocol import signature
from nanny_ops.protocol.text.clock import now, stamp
from tests.fakes.release import archive
from tests.support.served_app import ServedApp, serve_app
from tests.support.waiting import until

#: In the names of the team's things, and in what its machines have printed.
OURS, PRINTED = "ourteam", "printedtext"
TEAM = "team-default"
PLAYBOOK = {
    "hello.yml": f"- {{name: Hello, hosts: localhost, gather_facts: false, tasks: [debug: {{msg: {PRINTED}}}]}}\n",
    "hello.meta.yml": "argument_specs: {Hello: {short_description: Greet, options: {}}}\nnanny_ops: {changes: false}\n",
}
DRY = {"mode": "dry-run"}
CVE = "CVE-2099-0001"


class Site:
    """``tokens`` has the credential of each principal; the operator owns the threads, runs and jobs."""

    def __init__(self, plane: ServedApp) -> None:
        self.plane, self._numbers = plane, itertools.count(1)
        self.tokens = {"nobody": "", "root": plane.account("admin").token}
        for name, role in (("admin", "admin"), ("operator",) * 2, ("colleague", "operator"), ("viewer",) * 2):
            self.tokens[name] = self.session(self.user(role))
        for scope in ("read", "patch", "enrol", "admin"):
            self.tokens[f"token:{scope}"] = self.token("admin", scope)["token"]
        self.tokens["viewer's token"] = self.token("viewer", "admin")["token"]
        self.tokens["enrolment token"] = self.post("enrollment-tokens", {"name": OURS, "max_uses": 100})["token"]
        self.agent, self.tokens["agent"] = self.enrol()
        self.tokens["other agent"] = self.enrol()[1]
        self._add_outsiders()
        self._guests: list[dict[str, Any]] = []
        self.vmid = self.guest()
        self.private = Ed25519PrivateKey.generate()
        self.key = self.signing_key(self.private)
        self.one = cache(self.new)

    def _add_outsiders(self) -> None:
        other = self.post("teams", {"name": "theirs"}, "root")["id"]
        self.tokens["stranger"] = self.session(self.user("admin", other))
        enrolment = self.post("enrollment-tokens", {"name": "theirs"}, "stranger")["token"]
        self.tokens["stranger's agent"] = self.enrol(enrolment, "theirs")[1]
        revoked, self.tokens["revoked agent"] = self.enrol()
        self.post(f"agents/{revoked}/revoke")
        self.tokens["disabled"] = self.session(disabled := self.user("admin"))
        self.call("PATCH", f"users/{disabled}", "root", json={"disabled": True})

    def call(self, method: str, path: str, who: str = "operator", **options: Any) -> Any:
        headers = {"Authorization": f"Bearer {self.tokens.get(who, who)}"} if who != "nobody" else {}
        answer = self.plane.http.request(method, f"/api/{path}", headers=headers, **options)
        assert answer.is_success, (path, answer.text)
        return answer.json() if answer.content else None

    def post(self, path: str, body: Any = None, who: str = "operator", **options: Any) -> Any:
        return self.call("POST", path, who, json=body, **options)

    def first(self, path: str) -> str:
        return self.call("GET", path)["items"][0]["id"]

    def name(self) -> str:
        return f"{OURS}-{next(self._numbers)}"

    def user(self, role: str = "viewer", team: str = TEAM) -> str:
        email = f"{self.name() if team == TEAM else 'theirs'}@example.com"
        return self.plane.control.database.write_now(lambda tx: users.add(tx, email, role, "!", now(), team_id=team)).id

    def session(self, user_id: str) -> str:
        return self.plane.control.sessions.keyring.access_token(user_id, "user", now())

    def token(self, owner: str, scope: str) -> Any:
        return self.post("tokens", {"name": self.name(), "scopes": [scope]}, owner)

    def enrol(self, token: str = "enrolment token", hostname: str = "") -> tuple[str, str]:
        system = {"hostname": hostname or self.name(), "platform": "debian", "platform_family": "debian"}
        answer = self.post("auth", {"action": "register-with-token", **system}, token)
        self.post("agent", self.reading(answer["agent_id"]), answer["access_token"])
        return answer["agent_id"], answer["access_token"]

    def reading(self, agent_id: str) -> dict[str, Any]:
        sizes = ("memory_usage", "memory_total", "memory_used", "memory_free", "memory_available", "cpu_cores")
        sizes += ("cpu_usage", "disk_usage", "disk_total", "disk_used", "disk_free")
        named = {"agent_id": agent_id, "timestamp": stamp(now()), "hostname": "h"}
        return named | dict.fromkeys(sizes, 8)

    def guest(self) -> int:
        """Report one more guest, since a running order locks its target."""
        vmid, at, node = 100 + len(self._guests), int(now().timestamp()), {"node": OURS}
        guest = {"vmid": vmid, "lxc_id": str(vmid), "name": self.name(), "status": "running", "ostype": "debian"}
        self._guests.append(guest | node)
        report = {
            "at": stamp(now()),
            "cluster": {"cluster_name": OURS, "cluster_id": OURS, "nodes": 1, "quorate": 1, "version": 1},
            "nodes": [{"name": OURS, "node_id": 1, "ip": "", "online": 1, "local": 1, "pve_version": "9.0"}],
            "lxc": self._guests,
            "storages": [{"storage": "tank", "status": "available", "used": 1, "total": 9, **node}],
            "tasks": [{"upid": "UPID:1", "kind": "vzdump", "start": at - 9, "end": at, "status": "failed", **node}],
        }
        self.post("proxmox/inventory", report | node, "agent")
        return vmid

    def signing_key(self, private: Ed25519PrivateKey) -> str:
        return self.post("signing-keys", self.key_request(private), "admin")["key_id"]

    def key_request(self, private: Ed25519PrivateKey | None = None) -> dict[str, Any]:
        public = (private or Ed25519PrivateKey.generate()).public_key().public_bytes_raw()
        return {"name": self.name(), "public_key": signature.encode(public), "team_id": TEAM}

    def signed(self, message: bytes) -> dict[str, str]:
        return {"key_id": self.key, "signature": signature.encode(self.private.sign(message))}

    def order(self, **fields: Any) -> dict[str, Any]:
        return {"agent_id": self.agent, "vmid": self.guest(), **fields}

    def begun(self, route: str, **fields: Any) -> str:
        key = self.post(route, self.order(**fields))["id"]
        self.post(f"operations/{key}/ack", {"state": "running"}, "agent")
        return key

    def patched(self) -> str:
        """Return a patch that has printed something, and left a snapshot and a saved package."""
        key = self.begun("patches", mode="apply", protect="prefer-snapshot")
        snapshot = {"kind": "snapshot", "name": "nanny-1", "ours": True, "made_at": stamp(now())}
        nginx = {"name": "nginx", "old_version": "1-1", "version": "1-2"}
        update = {"source": "nginx", "packages": [nginx], "patch_id": key, "installed_at": stamp(now())}
        report = {"protection": snapshot, "recent_updates": [update]}
        result = {"operation_id": key, "success": True, "report": report}
        files = {stream: (stream, f"E: {PRINTED}\n") for stream in ("stdout", "stderr")}
        self.post(f"patches/{key}/results", None, "agent", data={"metadata": json.dumps(result)}, files=files)
        return key

    def investigated(self) -> str:
        """Return an open investigation whose first commands have printed something."""
        key = self.begun("investigations", issue="It is very slow today")
        answer = self.post(f"investigations/{key}/messages", {"messages": [{"content": "{}"}], "turn": 0}, "agent")
        commands = json.loads(answer["choices"][0]["message"]["content"])["commands"]
        results = [{"id": one["id"], "command": one["command"], "output": PRINTED} for one in commands]
        turn = {"messages": [{"content": json.dumps({"command_results": results})}], "turn": answer["turn"]}
        self.post(f"investigations/{key}/messages", turn, "agent")
        return key

    def played(self) -> str:
        key = self.post("playbook-runs", {"playbook": "hello", "check": True}, "admin")["id"]
        until(lambda: self.call("GET", f"playbook-runs/{key}")["ended_at"])
        return key

    def generated(self) -> str:
        key = self.post("generation/content", self.body("generation/content"))["job_id"]
        until(lambda: self.call("GET", f"generation/jobs/{key}")["status"] == "completed")
        return key

    def noticed(self) -> str:
        seen = tracking.Sighting("no_backup", "", "guest-1", self.name(), "/console/guests", "It has no backup.")
        self.plane.control.database.write_now(lambda tx: tracking.record(tx, TEAM, [seen], now()))
        return self.first("findings?state=all")

    def copied(self) -> str:
        self.post("losses", {"method": "DELETE", "path": f"/api/windows/{self.new('windows')}", "keep": True})
        return self.first("saved-copies")

    def update(self) -> str:
        """Return the update of the agent, which can have only one at a time."""
        return (self.call("GET", "updates")["items"] or [self.post("updates", self.body("updates"))])[0]["id"]

    def asked(self) -> Any:
        return self.post("agent/message", {"message": f"reboot {self.vmid}"})

    def body(self, route: str) -> dict[str, Any]:
        """Return a valid request that creates something in a collection."""
        name, at, team = self.name(), stamp(now()), {"team_id": TEAM}
        terms = {"policy": DRY, "select": {"vmids": [self.vmid]}, "name": name, **team}
        task = {"host": "h", "task": "t", "state": "failed", "message": PRINTED, "diff": PRINTED}
        made: dict[str, Callable[[], dict[str, Any]]] = {
            "patches": lambda: self.order(**DRY),
            "reboots": self.order,
            "release-upgrades": self.order,
            "downgrades": lambda: {"agent_id": self.agent, "vmid": self.snapshot_vmid(), "packages": ["nginx"]},
            "orders": lambda: self.order(kind="restart", unit="nginx"),
            "investigations": lambda: self.order(issue="It is very slow today"),
            "updates": lambda: {"agent_id": self.agent, "release_id": self.one("releases")},
            "prunes": lambda: {"guest_id": self.snapshot_guest(), "keep": 0, "older_than_hours": 0},
            "maintenances": lambda: {"nodes": [self.agent], "policy": DRY, **team},
            "rollouts": lambda: terms | {"approvers": 2},
            "windows": lambda: {
                "name": name,
                "at": f"{now() + timedelta(days=next(self._numbers)):%FT02:00}",
                "duration_seconds": 3600,
                **team,
            },
            "schedules": lambda: terms | {"window": self.new("windows")},
            "package-exceptions": lambda: {"package": name, "reason": OURS, "scope": "host", "agent_id": self.agent},
            "cve-acceptances": lambda: {
                "cve": CVE,
                "reason": OURS,
                "until": stamp(now() + timedelta(days=1)),
                "target_id": self.agent,
            },
            "scripts": lambda: {"name": name, "content": "#!/bin/sh\n"},
            "signing-keys": self.key_request,
            "enrollment-tokens": lambda: {"name": name, **team},
            "notifications": lambda: {
                "name": name,
                "url": f"{self.plane.url}/nothing",
                "events": ["guest.template"],
                **team,
            },
            "corpus": lambda: {"name": name},
            "threads": lambda: {"title": name},
            "references": lambda: {"title": name, "type": "documentation"},
            "supply-catalog": lambda: {"name": name, "type": "node", "pricing": {"hourly_rate": 1, "currency": "EUR"}},
            "generation/content": lambda: {"topic": OURS, "content_type": "documentation"},
            "synthetic/generate": lambda: {
                "domain_focus": "capacity",
                "workload_distribution": {"web": 1},
                "scale_parameters": {"num_traces": 2},
            },
            "playbook-runs": lambda: {"playbook": "hello", "check": True, **team},
            "play-reports": lambda: {
                "playbook": name,
                "check": False,
                "started_at": at,
                "ended_at": at,
                "hosts": {"h": {"failures": 1}},
                "tasks": [task],
                **team,
            },
            "teams": lambda: {"name": name},
        }
        return made[route]() if route in made else {}

    def snapshot_vmid(self) -> str:
        return str(self.call("GET", f"patches/{self.patched()}")["vmid"])

    def snapshot_guest(self) -> str:
        return self.first(f"proxmox/guests?vmid={self.snapshot_vmid()}")

    def new(self, noun: str) -> str:
        """Return the id of a thing, new if requests can use it up; ``one`` returns the same each time."""
        special: dict[str, Callable[[], str]] = {
            **{kind: lambda kind=kind: self.first(f"proxmox/{kind}") for kind in PROXMOX},
            **dict.fromkeys(("patches", "orders"), self.patched),
            "operations": lambda: self.begun("patches", **DRY),
            "restarts": lambda: self.post("orders", self.body("orders"))["id"],
            "readiness checks": lambda: self.post("orders", self.order(kind="readiness"))["id"],
            "investigations": self.investigated,
            "dry runs": lambda: self.post("rollouts", self.body("rollouts") | {"policy": DRY, "by_hand": True})["id"],
            "patched guests": self.snapshot_guest,
            "playbook-runs": self.played,
            "jobs": self.generated,
            "saved-copies": self.copied,
            "findings": self.noticed,
            "synthetic": lambda: self.post("synthetic/generate", self.body("synthetic/generate"))["job_id"],
            "runs": lambda: self.asked()["run_id"],
            "agents": lambda: self.enrol()[0],
            "users": self.user,
            "tokens": lambda: self.token("admin", "read")["id"],
            "signing-keys": lambda: self.signing_key(Ed25519PrivateKey.generate()),
            "releases": lambda: self.post("releases", content=archive(f"9.{next(self._numbers)}"))["id"],
            "documents": lambda: self.post(f"corpus/{self.one('corpus')}/documents", content=f"# {self.name()}\nx")[
                "id"
            ],
            "snapshots": lambda: self.one("patches") and self.first("snapshots"),
            "updates": self.update,
            "prunes": lambda: self.post("prunes", self.body("prunes")) and self.first("prunes"),
            "script file": lambda: file_name(self.one("scripts")),
            "chats": lambda: self.post("messages", {"chat_id": "night", "content": "help"}) and "night",
        }
        if noun in special:
            return special[noun]()
        return str(self.post(noun, self.body(noun), "admin" if noun == "notifications" else "operator")["id"])


PROXMOX = ("clusters", "nodes", "guests", "storages", "tasks")


@contextmanager
def serve_site(home: Path) -> Iterator[Site]:
    """Run a control plane with the team."""
    (home / "playbooks").mkdir()
    for name, text in PLAYBOOK.items():
        (home / "playbooks" / name).write_text(text)
    # An investigation that runs out of time gets a diagnosis, and viewers may read what that quotes.
    quiet = {"NANNY_SURVEY_HOURS": "0", "NANNY_INVESTIGATION_TIMEOUT_SECONDS": "3600"}
    with serve_app(home / "data", NANNY_PLAYBOOK_DIR=str(home / "playbooks"), **quiet) as plane:
        yield Site(plane)
