"""The commands that may ask about a loss without a ``--yes`` of their own, so that their help can name it."""

HELP = ("--yes, -y", "Do not ask before something is lost.")
_VERBS = {
    "agent": "revoke",
    "agent-update": "cancel",
    "certificate": "make",
    "db": "accept-key restore",
    "enrollment-token": "revoke",
    "hold": "remove",
    "investigation": "cancel",
    "node patch": "abort run",
    "notification": "change remove",
    "order": "cancel run",
    "patch": "cancel release run",
    "patch batch": "cancel",
    "playbook": "cancel",
    "reboot": "cancel run",
    "rollout": "abort skip-ring start",
    "signing-key": "retire",
    "snapshot": "prune",
    "team": "key leave remove",
    "token": "revoke",
    "user": "disable end-left-behind remove",
    "user second-factor": "recovery-codes remove reset",
    "window": "change remove",
}
PATHS = frozenset(f"{noun} {verb}" for noun, verbs in _VERBS.items() for verb in verbs.split())
