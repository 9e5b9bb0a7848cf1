"""The policy of a machine as its agent reports it; the control plane can read it, but not change it."""

import re
from collections.abc import Collection
from dataclasses import dataclass, field
from typing import Annotated, Literal

from annotated_types import Ge, Le, MaxLen

#: Maximum number of entries in a list of a policy.
MAX_WORDS = 4096
Words = Annotated[list[Annotated[str, MaxLen(128)]], MaxLen(MAX_WORDS)]
Short = Annotated[str, MaxLen(64)]
#: The privileges of Proxmox VE that jobs use, beside those for reading.
JOB_PRIVILEGES = (
    "Datastore.AllocateSpace",
    "VM.Audit",
    "VM.Backup",
    "VM.GuestAgent.Unrestricted",
    "VM.Monitor",
    "VM.PowerMgmt",
    "VM.Snapshot",
)
#: What ``nanny-agent allow`` and ``withdraw`` switch.
PolicyFeature = Literal[
    "images",
    "updaters",
    "rehearsals",
    "bind-snapshots",
    "release-upgrades",
    "host-downgrades",
    "own-scripts",
    "own-scripts-on-host",
]
POLICY_FEATURES: dict[PolicyFeature, str] = {
    "images": "update the images of Docker Compose projects",
    "updaters": "run the updaters of applications in guests",
    "rehearsals": "try a patch on a clone of its container first",
    "bind-snapshots": "snapshot containers with bind mounts, by inner functions of Proxmox VE",
    "release-upgrades": "upgrade a guest to its next release",
    "host-downgrades": "downgrade the node's own packages on request",
    "own-scripts": "run operators' scripts and hooks in guests",
    "own-scripts-on-host": "run them on the host, as root",
}
#: The command that gives a node the strict form.
MAKE_STRICT = "nanny-agent withdraw own-scripts"
#: The command with which all nodes of a cluster allow their own patches, reboots and drains.
ALLOW_MAINTENANCE = "nanny-agent join --allow node --cluster"
#: The entry of ``own_scripts`` that stands for all guests; the other one is ``host``.
GUESTS = "guests"
#: Folders that a policy may add to what investigations read.
MAX_FOLDERS = 64
#: An absolute path without wildcards, ``..`` and hidden names, outside the folders of the system.
FOLDER = re.compile(
    r"(?=.{2,128}$)(?!/(?:proc|sys|dev|run|root|boot|etc/pve|var/run)(?:/|$)|/(?:etc|home|usr|var|var/lib)$)"
    r"(?:/\w[\w@.+-]*)+",
    re.ASCII,
)
FOLDER_FORM = 'the folder of an application, such as "/opt/app", without wildcards and ".."'


def how_to_allow_feature(feature: PolicyFeature) -> str:
    """Return how the owner of a machine allows a feature."""
    return f"To allow that, run 'nanny-agent allow {feature}' on the node."


ALLOW_BIND_SNAPSHOTS = "For a snapshot in spite of bind mounts, run 'nanny-agent allow bind-snapshots' on the node."
NO_IMAGES = f"The local policy does not allow image updates. {how_to_allow_feature('images')}"
NO_KERNEL_TRIALS = "The local policy does not allow trial boots (kernel_trials = false)."


def allows_own_scripts(own_scripts: Collection[str] | None, target: str) -> bool:
    """Return whether a policy with this key lets a target, ``host`` or a guest's number, run code of the operators.

    Only agents before 0.10.0 report None, for a policy without the key; they then run any script.
    """
    return own_scripts is None or ("host" if target == "host" else GUESTS) in own_scripts


def no_own_scripts(what: str, target: str, subject: str = "The local policy") -> str:
    """Return the refusal of code that did not come with the agent, with the command that allows it."""
    where = "on the host" if target == "host" else "in guests"
    return (
        f"{subject} does not allow {what}: only the scripts that came with the agent may run {where}. "
        f"To allow others, run 'nanny-agent allow {_own_scripts_feature(target)}' on the node."
    )


def no_command_probes(target: str, subject: str = "The local policy") -> str:
    """Return the refusal of a command probe; nobody signs one, so allowing own scripts does not allow it."""
    return (
        f"{subject} does not allow command probes: put the check into /etc/nanny-ops/checks.d of the target. "
        f"A hook works too, after 'nanny-agent allow {_own_scripts_feature(target)}' on the node."
    )


def _own_scripts_feature(target: str) -> PolicyFeature:
    return "own-scripts-on-host" if target == "host" else "own-scripts"


def how_to_allow_order(kind: str, file: str) -> str:
    """Return how the owner of a machine allows a kind of order."""
    if kind == "release-upgrade":
        return how_to_allow_feature("release-upgrades")
    if kind == "drain":
        return f"To allow that, run '{ALLOW_MAINTENANCE}' on a node; it shows its changes first."
    return f'Add "{kind}" to operations in {file or "its policy file"}.'


def how_to_allow(sha256: str, *, is_shipped: bool | None = None) -> str:
    """Say how a policy with ``scripts`` allows one more; None if it is unknown whether nanny-ops ships it."""
    remedy = f'If you trust it, add "{sha256}" to the list scripts in the policy file.'
    return remedy if is_shipped is False else f"An upgrade of nanny-ops changes the scripts that it ships. {remedy}"


@dataclass(frozen=True, kw_only=True)
class JobToken:
    """The API token with which jobs protect, start and reach guests; ``reason`` says why it is ``unknown``.

    ``privileges`` has those that jobs use, by path. ``/vms`` and ``/storage`` stand for all below them that are not
    listed.
    """

    state: Literal["known", "missing", "unknown"]
    reason: Annotated[str, MaxLen(1024)] = ""
    privileges: Annotated[dict[Annotated[str, MaxLen(255)], Words], MaxLen(MAX_WORDS)] = field(default_factory=dict)
    #: When it or the agent's own token expires, in seconds since 1970; null if neither is known to.
    expires: Annotated[int, Ge(0), Le(2**62)] | None = None

    def lacks(self, path: str, *privileges: str) -> bool:
        """Return whether a known token has none of these privileges on a path such as ``/vms/101``."""
        held = self.privileges.get(path, self.privileges.get(path.rpartition("/")[0], []))
        return self.state == "known" and set(privileges).isdisjoint(held)


@dataclass(frozen=True, kw_only=True)
class PolicyReport:
    """The policy in force; a list that is null allows everything of its kind, an empty one nothing.

    ``file`` is the path of the policy file, empty if there is none; then only reports and dry runs are allowed.
    """

    file: Annotated[str, MaxLen(4096)] = ""
    operations: Words | None = None
    modes: Words | None = None
    targets: Words | None = None
    #: The targets that get only dry runs and investigations.
    read_only: Words = field(default_factory=list)
    scripts: Words | None = None
    #: Where scripts and hooks may run that did not come with the agent: in ``guests``, on the ``host``.
    own_scripts: Words | None = None
    #: The SHA-256 of each script that came with the agent, by its name.
    shipped_scripts: Annotated[dict[Short, Short], MaxLen(64)] = field(default_factory=dict)
    commands: Words | None = None
    #: Folders of applications whose files investigations may read too.
    folders: Words = field(default_factory=list)
    signatures: Annotated[str, MaxLen(64)] = ""
    threshold: Annotated[int, Ge(1), Le(64)] = 1
    times: Words | None = None
    time_zone: Annotated[str, MaxLen(64)] = ""
    dry_runs_anytime: bool = True
    offline_windows: bool = False
    #: False if the owner forbids orders to roll a guest back, whatever ``operations`` allows.
    ordered_rollbacks: bool = True
    #: False if the owner forbids all downgrades; those of the node's own packages need ``host_downgrades`` too.
    downgrades: bool = True
    host_downgrades: bool = False
    #: False if the owner forbids trial boots of new kernels; null if the agent cannot make them.
    kernel_trials: bool | None = None
    #: Whether patches may update the images of Docker Compose projects.
    images: bool = False
    #: Whether patches may run the updaters of applications in guests.
    updaters: bool = False
    #: Whether a patch may be tried on a clone of its container first.
    rehearsals: bool = False
    #: Whether containers with bind mounts get snapshots; null if the agent cannot make those.
    bind_snapshots: bool | None = None
    #: Why the file may not say what its owner means.
    warning: Annotated[str, MaxLen(1024)] = ""
    #: Null if the agent does not report it.
    job_token: JobToken | None = None
    #: Why the agent reads nothing of Proxmox VE, although it is on a node or has been given one.
    proxmox_error: Annotated[str, MaxLen(1024)] = ""
    #: The privileges for changes that the daemon's own token holds although it has a helper; null if not reported.
    surplus_privileges: Words | None = None


def refuses_downgrade(policy: PolicyReport, target: str, subject: str = "The local policy") -> str:
    """Return why no downgrade may be ordered for a target that may be patched; empty if one may.

    A downgrade undoes updates as a rollback does, so a policy that forbids ordered rollbacks forbids it too.
    """
    if not policy.downgrades:
        return f"{subject} does not allow downgrades (downgrades = false)."
    if not policy.ordered_rollbacks:
        return f"{subject} allows neither rollbacks nor downgrades on request (ordered_rollbacks = false)."
    is_limited = policy.scripts is not None or policy.signatures == "offline" or policy.threshold > 1
    if is_limited and "rollback" not in (policy.operations or ()):
        return f"{subject} limits scripts, and nobody signs a downgrade. {how_to_allow_order('rollback', policy.file)}"
    if target == "host" and not policy.host_downgrades:
        how = how_to_allow_feature("host-downgrades")
        return f"{subject} does not allow downgrades of the node's own packages. {how}"
    return ""


def has_chosen_scripts(policy: PolicyReport) -> bool:
    """Return whether the owner has decided whose scripts run: by ``own_scripts``, hashes or offline signatures."""
    return policy.own_scripts is not None or policy.scripts is not None or policy.signatures == "offline"


def describe_strictness(policy: PolicyReport) -> str:
    """Return whether a policy is strict, and if not, what it lets run and how to change that."""
    if policy.own_scripts == []:
        return "The policy is strict: only the scripts that came with the agent run."
    places = {GUESTS: "in guests", "host": "on the host"}
    where = " and ".join(text for key, text in places.items() if allows_own_scripts(policy.own_scripts, key))
    if policy.scripts is not None:
        what = "the scripts that it lists may run"
    elif policy.signatures == "offline":
        what = "scripts with an offline signature may run"
    else:
        what = "the control plane may run any script as root"
    return f"The policy is not strict: {what} {where}. '{MAKE_STRICT}' makes it strict."
