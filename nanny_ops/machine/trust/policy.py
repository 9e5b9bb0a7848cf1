"""What this machine's owner allows; the control plane cannot widen it."""

from collections.abc import Collection
from dataclasses import dataclass, field, fields, replace
from datetime import datetime
from pathlib import Path
from typing import Annotated, Any, get_args

from msgspec import Meta

from nanny_ops.errors import SettingsError
from nanny_ops.patch_scripts import shipped
from nanny_ops.protocol.agents.policy import (
    FOLDER,
    FOLDER_FORM,
    GUESTS,
    MAX_FOLDERS,
    NO_IMAGES,
    NO_KERNEL_TRIALS,
    PolicyReport,
    allows_own_scripts,
    how_to_allow,
    how_to_allow_feature,
    no_own_scripts,
    refuses_downgrade,
)
from nanny_ops.protocol.drain import DrainSpec
from nanny_ops.protocol.operation import Kind
from nanny_ops.protocol.release_upgrade import OPERATION as RELEASE_UPGRADE
from nanny_ops.protocol.rollback import permitting_operation
from nanny_ops.protocol.text import text_file, toml_file
from nanny_ops.protocol.text.times import Times
from nanny_ops.protocol.text.times import parse as parse_times
from nanny_ops.protocol.text.toml_file import SWITCH, matching

HOST = "host"
#: Default path of the policy file.
DEFAULT_FILE = Path("/etc/nanny-ops/policy.toml")
#: Kinds of operations.
PATCH, UPDATE, INVESTIGATION = "patch", "update", "investigation"
ROLLBACK, READINESS, UNPIN = "rollback", "readiness", "unpin"
#: What ``operations`` may list; a release upgrade is a patch that needs a permission of its own.
OPERATIONS: tuple[str, ...] = (*get_args(Kind), RELEASE_UPGRADE)
#: Operations allowed if the policy lists none: a policy written before other kinds existed does not allow those.
USUAL_OPERATIONS = frozenset({PATCH, INVESTIGATION})
#: Who must have signed a script: anybody whose key is trusted, or only keys that are not on the control plane.
ANY_KEY, OFFLINE = "control-plane", "offline"
#: Maximum signature threshold.
MAX_SIGNERS = 16
#: A failed redirection or a full disk leaves an empty file too.
EMPTY = (
    "The policy file has no settings, which allows patches of the host and all guests. "
    'If that is meant, write operations = ["patch", "investigation"].'
)


@dataclass(frozen=True, kw_only=True)
class Policy:
    """Allowed modes, targets (``host`` or a guest's number), scripts (SHA-256), commands; None allows all of a kind.

    ``signatures`` says whose signatures count, :data:`ANY_KEY` or :data:`OFFLINE`, ``threshold`` how many different
    keys must have signed. Empty means :data:`ANY_KEY` where keys are known, and nothing where none ever were.
    ``times`` says when a change may begin, by the wall clock of ``time_zone`` (empty: this machine's); dry runs may at
    any time unless ``dry_runs_anytime`` is false.
    """

    operations: frozenset[str] = USUAL_OPERATIONS
    modes: frozenset[str] | None = None
    targets: frozenset[str] | None = None
    #: The targets that get only dry runs and investigations.
    read_only: frozenset[str] = frozenset()
    scripts: frozenset[str] | None = None
    #: Where scripts may run that did not come with the agent's package: in ``guests``, on the ``host``.
    own_scripts: frozenset[str] = frozenset()
    commands: frozenset[str] | None = None
    #: Folders of applications, in any target, whose files investigations may read too.
    folders: frozenset[str] = frozenset()
    signatures: str = ""
    threshold: int = 1
    times: Times | None = None
    time_zone: str = ""
    dry_runs_anytime: bool = True
    #: Whether the agent may start the orders of its signed schedule while it cannot reach the control plane.
    offline_windows: bool = False
    #: False forbids orders to roll a guest back; a patch that fails is still rolled back.
    ordered_rollbacks: bool = True
    #: False forbids all downgrades, and no package is saved; the host's own packages need the second key too.
    downgrades: bool = True
    host_downgrades: bool = False
    #: False forbids trial boots of new kernels; the node is then rebooted without a trial.
    kernel_trials: bool = True
    #: Whether a patch may update the images of Compose projects, and remove those that it has replaced.
    images: bool = False
    #: Whether a patch may run the updaters of applications in guests; that of community-scripts runs unsigned code.
    updaters: bool = False
    #: Whether a patch may be tried on a clone of its container first.
    rehearsals: bool = False
    #: Whether a container with bind mounts gets a snapshot of its volumes, by inner functions of Proxmox VE.
    bind_snapshots: bool = False
    #: A remark on the file; not one of its keys.
    warning: str = field(default="", compare=False)

    @property
    def requires_signatures(self) -> bool:
        """Return whether the policy requires signed scripts."""
        return bool(self.signatures) or self.threshold > 1

    def allows_own_scripts(self, target: str) -> bool:
        """Return whether a target may run other code than the scripts of the agent's package."""
        return allows_own_scripts(self.own_scripts, target)

    def _refuses_any_patch(self, mode: str, target: str) -> str:
        """Return why a patch is forbidden, whichever script it has."""
        if PATCH not in self.operations:
            return _no_operation(PATCH)
        if self.modes is not None and mode not in self.modes:
            return f"The local policy does not allow the mode {mode}."
        return self._refuses_target(target, changes=mode != "dry-run")

    def refuses(self, *, mode: str, target: str, sha256: str) -> str:
        """Return the reason why a patch is forbidden; empty if it is allowed."""
        if forbidden := self._refuses_any_patch(mode, target):
            return forbidden
        if not self.allows_own_scripts(target) and sha256 not in shipped.digests().values():
            return no_own_scripts("this script", target)
        if self.scripts is not None and sha256 not in self.scripts:
            return f"The local policy does not allow the script with SHA-256 {sha256}. {how_to_allow(sha256)}"
        return ""

    def refuses_operation(self, operation: str, target: str) -> str:
        """Return the reason why an operation without modes and scripts is forbidden; empty when it is not.

        :meth:`refuses_time` checks the time.
        """
        if operation == ROLLBACK:
            return self.refuses_rollbacks() or self._refuses_target(target, changes=True)
        if operation == READINESS and operation not in self.operations:  # it is allowed where a dry run is
            return self._refuses_any_patch("dry-run", target)
        if operation == UNPIN:  # a patch removes pins too, so this is allowed where a patch is
            operations = self.operations | {PATCH} if operation in self.operations else self.operations
            return replace(self, operations=operations)._refuses_any_patch("apply", target)
        if operation not in self.operations:
            return _no_operation(operation)
        if operation == RELEASE_UPGRADE and target == HOST:
            return "Only guests are upgraded to their next release, never the host."
        if operation == RELEASE_UPGRADE and self.modes is not None and "apply" not in self.modes:
            return "The local policy does not allow the mode apply."
        return self._refuses_target(target, changes=operation not in (INVESTIGATION, READINESS))

    def refuses_rollbacks(self) -> str:
        """Return why no guest may be rolled back on order; empty if that is allowed as a patch is."""
        if not self.ordered_rollbacks:
            return "The local policy does not allow rollbacks on request (ordered_rollbacks = false)."
        if self.modes is not None and "apply" not in self.modes:
            return "The local policy does not allow the mode apply."
        limited = self.scripts is not None or self.signatures == OFFLINE or self.threshold > 1
        operation = permitting_operation(self.operations, limits_scripts=limited)
        return "" if operation in self.operations else _no_operation(operation)

    def refuses_images(self) -> str:
        """Return why no image may be updated; empty if a patch may do that."""
        return "" if self.images else NO_IMAGES

    def refuses_updaters(self, target: str) -> str:
        """Return why no updater of an application may run on a target; empty if a patch may run them."""
        if target == HOST:
            return "Updaters run only in guests, never on the host."
        how = how_to_allow_feature("updaters")
        return "" if self.updaters else f"The local policy does not allow the updaters of applications. {how}"

    def refuses_rehearsals(self) -> str:
        """Return why no guest may be cloned for a rehearsal; empty if that is allowed."""
        how = how_to_allow_feature("rehearsals")
        return "" if self.rehearsals else f"The local policy does not allow rehearsals. {how}"

    def refuses_kernel_trials(self) -> str:
        """Return why no new kernel may get a trial boot; empty if a reboot of the node may be a trial."""
        return "" if self.kernel_trials else NO_KERNEL_TRIALS

    def refuses_drain(self, spec: DrainSpec, now: datetime) -> str:
        """Return why a drain order is forbidden; ``times`` never keep guests from coming back."""
        if spec.action == "pin-kernel":
            return self._refuses_kernel_pin() or self.refuses_time(now, dry_run=False)
        forbidden = self.refuses_operation("reboot" if spec.action == "reboot-check" else "drain", HOST)
        if forbidden or spec.action != "evacuate":
            return forbidden
        guests = (self._refuses_target(str(vmid), changes=True) for vmid in spec.guests)
        return next(filter(None, guests), "") or self.refuses_time(now, dry_run=False)

    def _refuses_kernel_pin(self) -> str:
        """Return why the previous kernel may not be pinned; the rules are those of any downgrade of the host."""
        return self._refuses_any_patch("apply", HOST) or refuses_downgrade(report(self, ""), HOST)

    def refuses_command(self, name: str, target: str) -> str:
        """Return the reason why a command of the catalogue may not be read; empty when it may."""
        if self.commands is not None and name not in self.commands:
            return f"The local policy does not allow the command {name}."
        return self._refuses_target(target, changes=False)

    def _refuses_target(self, target: str, *, changes: bool) -> str:
        if self.targets is not None and target not in self.targets:
            return f"The local policy does not allow the target {target}."
        if changes and target in self.read_only:
            return f"The local policy does not allow changes of the target {target}."
        return ""

    def refuses_time(self, now: datetime, *, dry_run: bool) -> str:
        """Return why nothing may start now, with the next allowed time; empty if it may start."""
        if self.times is None or (dry_run and self.dry_runs_anytime) or self.times.allow(now):
            return ""
        change = self.times.change(now)
        then = f"next from {change.isoformat(timespec='minutes')} on" if change is not None else "not in two weeks"
        subject = "this" if dry_run else "a change"
        return f"The local policy does not let {subject} begin now: it allows {self.times}, {then}."


#: The default without a policy file: read-only.
READING = Policy(modes=frozenset({"dry-run"}), operations=USUAL_OPERATIONS)


def find(named: str, default: Path = DEFAULT_FILE) -> str:
    """Return the policy file: the configured one, else the default one if it exists, else none."""
    return named or (str(default) if default.exists() else "")


def load(path: str) -> Policy:
    """Read a TOML file whose keys are those of :class:`Policy`; without one only :data:`READING` is allowed.

    Raises SettingsError.
    """
    if not path:
        return READING
    known = {key.name for key in fields(Policy)} - {"warning"}
    try:
        table = toml_file.read(text_file.read_bytes(Path(path)), known)
    except (OSError, ValueError) as error:
        raise SettingsError(f"The policy file {path} cannot be read: {error}") from error
    for key in table:
        if key not in known:
            raise SettingsError(f"'{key}' in {path} is not part of a policy; use {', '.join(sorted(known))}.")
    values = {key: _read(f"'{key}' in {path}", key, value) for key, value in table.items()}
    if "times" in values:
        values["times"] = _times(path, values["times"], values.get("time_zone", ""))
    elif "time_zone" in values:
        raise SettingsError(f"'time_zone' in {path} has no effect without 'times'.")
    return Policy(**values, warning="" if table else EMPTY)


def report(policy: Policy, path: str) -> PolicyReport:
    """Return a policy as it is reported."""
    return PolicyReport(
        file=path,
        operations=sorted(policy.operations),
        modes=_sorted(policy.modes),
        targets=_sorted(policy.targets),
        read_only=sorted(policy.read_only),
        scripts=_sorted(policy.scripts),
        own_scripts=sorted(policy.own_scripts),
        shipped_scripts=dict(shipped.digests()),
        commands=_sorted(policy.commands),
        folders=sorted(policy.folders),
        signatures=policy.signatures or ANY_KEY,
        threshold=policy.threshold,
        times=list(policy.times.written) if policy.times is not None else None,
        time_zone=policy.time_zone,
        dry_runs_anytime=policy.dry_runs_anytime,
        offline_windows=policy.offline_windows,
        ordered_rollbacks=policy.ordered_rollbacks,
        downgrades=policy.downgrades,
        host_downgrades=policy.host_downgrades,
        kernel_trials=policy.kernel_trials,
        images=policy.images,
        updaters=policy.updaters,
        rehearsals=policy.rehearsals,
        bind_snapshots=policy.bind_snapshots,
        warning=policy.warning,
    )


def _sorted(words: Collection[str] | None) -> list[str] | None:
    return None if words is None else sorted(words)


def _no_operation(operation: str) -> str:
    if operation == RELEASE_UPGRADE:
        how = how_to_allow_feature("release-upgrades")
        return f"The local policy does not allow tasks of the kind {operation}. {how}"
    return f"The local policy does not allow tasks of the kind {operation}; only the owner can allow them."


def _times(path: str, texts: list[str], zone: str) -> Times:
    try:
        return parse_times(texts, zone)
    except SettingsError as error:
        raise SettingsError(f"'times' in {path}: {error.message}") from error


def _read(name: str, key: str, value: Any) -> Any:
    if key in _ENTRIES:
        words = (str(item).strip().lower() for item in _convert(name, value, _WORDS))
        return frozenset(_convert(f"Each entry of {name}", word, _ENTRIES[key]) for word in words)
    if key == "folders":
        return _folders(name, _convert(name, value, _TEXTS))
    return _convert(name, str(value).strip().lower() if key == "signatures" else value, _VALUES.get(key, SWITCH))


def _convert(name: str, value: Any, kind: Any) -> Any:
    try:
        return toml_file.convert(value, kind)
    except ValueError as error:
        raise SettingsError(f"{name} {error}, not {value!r}.") from None


def _folders(name: str, texts: list[str]) -> frozenset[str]:
    folders = frozenset(text.removesuffix("/") or text for text in texts)
    for folder in sorted(folders):
        if not FOLDER.fullmatch(folder):
            raise SettingsError(f"{name} cannot have '{folder}'; write {FOLDER_FORM}.")
    if len(folders) > MAX_FOLDERS:
        raise SettingsError(f"{name} may have {MAX_FOLDERS} entries; name a folder above several.")
    return folders


_TEXTS = Annotated[list[str], Meta(description="a list of strings")]
_WORDS = Annotated[list[str | int], Meta(description="a list of strings or numbers")]
_TARGET = matching(f"{HOST}|[1-9][0-9]{{0,8}}", f'"{HOST}" or the number of a guest')
#: Valid entries of each list. An entry that can never match would forbid what the owner meant to allow.
_ENTRIES = {
    "operations": matching("|".join(OPERATIONS), " or ".join(f'"{operation}"' for operation in OPERATIONS)),
    "commands": matching("[a-z][a-z0-9_-]{0,63}", "a name that 'nanny-agent policy show --commands' lists"),
    "modes": matching("dry-run|apply", '"dry-run" or "apply"'),
    "targets": _TARGET,
    "read_only": _TARGET,
    "own_scripts": matching(f"{GUESTS}|{HOST}", f'"{GUESTS}" or "{HOST}" ([] allows neither)'),
    "scripts": matching("[0-9a-f]{64}", "the SHA-256 of a script, in hex"),
}
#: The types of the other keys that are no switches.
_VALUES = {
    "signatures": matching(f"{ANY_KEY}|{OFFLINE}", f'"{ANY_KEY}" or "{OFFLINE}"'),
    "threshold": toml_file.number(1, MAX_SIGNERS),
    "times": _TEXTS,
    "time_zone": toml_file.TEXT,
}
