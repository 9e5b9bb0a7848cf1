"""Options of patch orders: upgrade options, protection, hooks and probes.

With the defaults of these records only the patch script runs. The control plane adds the safeguards to a request.
"""

from dataclasses import dataclass, field, fields
from typing import Annotated, Literal, get_args

from annotated_types import Ge, Le, MaxLen, MinLen

from nanny_ops.protocol.option import Option
from nanny_ops.protocol.probe import MAX_PROBES, Probe

Conffiles = Literal["keep", "hold-back"]
Protect = Literal["none", "prefer-snapshot", "require-snapshot", "require-backup"]
Rollback = Literal["auto", "never"]
Stage = Literal["pre", "post"]
OnFailure = Literal["must-succeed", "ignore", "always"]
HoldScope = Literal["fleet", "group", "host", "guest"]
#: What happens to an update that no canary got: it is left, the target changes nothing and fails, or it is installed.
UntestedRule = Literal["skip", "halt", "install"]
#: Linux takes at most 128 KiB in one argument, so the option of a longer list is repeated.
ENTRIES_PER_ARGUMENT = 500
Word = Annotated[str, MaxLen(255)]
Argument = Annotated[str, MaxLen(4096)]
Arguments = Annotated[list[Argument], MaxLen(64)]

#: As ``backup_storage``: the control plane chooses one for each guest. No storage of Proxmox VE can have this name.
ANY_STORAGE = "@auto"
#: Default time in seconds that a script waits for the package manager's lock.
DEFAULT_LOCK_TIMEOUT = 300
#: Default time limit of a hook and maximum time limit of a step, in seconds.
HOOK_TIMEOUT, MAX_STEP = 300, 86_400
#: Default number of snapshots that are kept after a successful order, and default hours until they are removed.
SNAPSHOT_KEEP, SNAPSHOT_HOURS = 1, 72
#: The largest count and age that an order can have; a job takes them as no limit.
ANY_COUNT, ANY_AGE = 100, 8760
#: Maximum number of hooks and of holds in an order.
MAX_HOOKS, MAX_HOLDS = 16, 1000


@dataclass(frozen=True, kw_only=True)
class Hook:
    """A script that runs on the target before or after the patch script, under the same rules.

    ``must-succeed``: its failure ends the order. ``ignore``: its failure is only reported. ``always``: it runs whatever
    happened before, and its failure is only reported.
    """

    stage: Stage
    script_id: Annotated[str, MinLen(1), MaxLen(128)]
    #: Filled in by the control plane.
    script_url: Annotated[str, MaxLen(255)] = ""
    args: Arguments = field(default_factory=list)
    timeout_seconds: Annotated[int, Ge(1), Le(MAX_STEP)] = HOOK_TIMEOUT
    on_failure: OnFailure = "must-succeed"


@dataclass(frozen=True, kw_only=True)
class Hold:
    """A package that an exception holds back; ``exclude`` already includes it."""

    name: Word
    reason: Annotated[str, MaxLen(1024)]
    #: UTC in ISO 8601; empty means no expiry.
    expires_at: Annotated[str, MaxLen(64)] = ""
    scope: HoldScope = "fleet"


@dataclass(frozen=True, kw_only=True)
class VersionLimit:
    """The versions that a patch may install; an installed package that neither list has stays as it is."""

    #: Entries ``name=version``.
    versions: list[str] = field(default_factory=list)
    #: Packages for which no canary speaks; ``*`` stands for all that ``versions`` lacks.
    untested: list[str] = field(default_factory=list)
    #: For a listed version that is not offered any more, and for untested packages, including new ones.
    if_gone: UntestedRule = "skip"
    if_untested: UntestedRule = "skip"

    def argv(self) -> list[str]:
        """Return the options for a script."""
        lists = [
            f"--{option}={','.join(entries[start : start + ENTRIES_PER_ARGUMENT])}"
            for option, entries in (("versions", self.versions), ("untested", self.untested))
            for start in range(0, len(entries) or 1, ENTRIES_PER_ARGUMENT)
        ]
        return [*lists, f"--if-gone={self.if_gone}", f"--if-untested={self.if_untested}"]


@dataclass(frozen=True, kw_only=True)
class PatchOptions:
    """Options of a patch order."""

    dist_upgrade: bool = False
    #: With apt: a release of a program that removes packages is installed as a whole where that is safe, and is
    #: otherwise left as a whole. With ``dist_upgrade`` and ``only``, the named releases are installed in any case.
    replace_packages: Annotated[
        bool,
        Option(
            words=("updates", "renamed packages are replaced"),
            help="Allow updates that replace packages, if there is a snapshot or backup.",
        ),
    ] = False
    autoremove: bool = False
    conffiles: Conffiles = "keep"
    repair: bool = False
    lock_timeout_seconds: Annotated[int, Ge(0), Le(MAX_STEP)] = DEFAULT_LOCK_TIMEOUT
    protect: Protect = "none"
    #: Maximum age of the newest backup for ``require-backup``; if it is older, one is created. 0 always creates one.
    backup_max_age_hours: Annotated[int, Ge(0), Le(8760)] = 24
    #: Storage for a new backup; if empty, none is created and a recent one must exist.
    backup_storage: Annotated[str, MaxLen(128)] = ""
    #: Never remove a backup that the order makes; it is then an ordinary one, which the storage's retention counts.
    keep_backups: Annotated[bool, Option()] = False
    rollback: Rollback = "auto"
    #: A lost function, such as a page that is gone or a service that cannot start again, first gets a restart, and
    #: then counts as broken, which rolls back. Otherwise the target is only degraded.
    undo_losses: Annotated[
        bool,
        Option(
            words=("after a failure", "a failed web page or port causes a rollback"),
            help="Also roll back after a partial failure, such as a web page that returns 404.",
        ),
    ] = False
    #: With the probe ``services``: save the installed version of each replaced package for 14 days, for a downgrade.
    save_packages: Annotated[bool, Option(help="Save replaced packages for a downgrade; needs the health check.")] = (
        True
    )
    #: Number of nanny-ops snapshots of the target to keep after a successful order, and their maximum age; null uses
    #: the settings of the control plane.
    snapshot_keep: Annotated[int, Ge(0), Le(ANY_COUNT)] | None = None
    snapshot_max_age_hours: Annotated[int, Ge(0), Le(ANY_AGE)] | None = None
    start_stopped: Annotated[bool, Option()] = False
    #: Seconds to wait between the script and the probes.
    bake_seconds: Annotated[int, Ge(0), Le(MAX_STEP)] = 0
    hooks: Annotated[list[Hook], MaxLen(MAX_HOOKS)] = field(default_factory=list)
    probes: Annotated[list[Probe], MaxLen(MAX_PROBES)] = field(default_factory=list)
    #: Restart the services that still use replaced files, before post hooks and probes; except those that these names
    #: or patterns match.
    restart_services: Annotated[bool, Option()] = False
    restart_except: Annotated[list[Word], MaxLen(100), Option()] = field(default_factory=list)
    #: Also update the images of the guest's Docker Compose projects; those with data outside the snapshot only if
    #: they are named, and then without an automatic rollback.
    update_images: Annotated[bool, Option()] = False
    accept_outside_data: Annotated[list[Word], MaxLen(100), Option()] = field(default_factory=list)
    #: With ``update_images``: also update the stacks of Portainer, which are otherwise only listed.
    portainer_stacks: Annotated[
        bool,
        Option(
            only_with="update_images",
            words=("updates", "Portainer's stacks are updated"),
            help="With --images, also update Portainer's stacks.",
        ),
    ] = False
    #: Also run the updaters of the guest's applications; without a snapshot only those that ``accept_outside_data``
    #: names.
    run_updaters: Annotated[bool, Option()] = False
    #: Try the change on a clone of the container first; the guest then gets the clone's versions, or is left as it was.
    rehearse: Annotated[bool, Option()] = False

    @property
    def saves_packages(self) -> bool:
        """Return whether a patch with these options saves packages, which only one with the health check does."""
        return self.save_packages and any(probe.kind == "services" for probe in self.probes)


#: The names of all options, to copy them between records.
OPTIONS = tuple(option.name for option in fields(PatchOptions))
#: The options that have a declaration, by name.
DECLARED = {
    option.name: mark for option in fields(PatchOptions) for mark in get_args(option.type) if isinstance(mark, Option)
}


def option_argv(options: PatchOptions) -> list[str]:
    """Return the script's options as ``--name=value``, without those that have their default."""
    argv = [
        flag
        for flag, enabled in (
            ("--dist-upgrade", options.dist_upgrade),
            ("--autoremove", options.autoremove),
            ("--repair", options.repair),
        )
        if enabled
    ]
    if options.conffiles != "keep":
        argv.append(f"--conffiles={options.conffiles}")
    if options.lock_timeout_seconds != DEFAULT_LOCK_TIMEOUT:
        argv.append(f"--lock-timeout={options.lock_timeout_seconds}")
    return argv
