"""The upgrade of a guest to the next release of its distribution: a patch order with one more field."""

from dataclasses import dataclass, field
from typing import Annotated

from annotated_types import Ge, Le, MaxLen, MinLen

from nanny_ops.protocol import repair_wait
from nanny_ops.protocol.emergency import Emergency
from nanny_ops.protocol.patch_order import MAX_HOOKS, MAX_STEP, Hook, Rollback
from nanny_ops.protocol.probe import MAX_PROBES, Probe
from nanny_ops.protocol.readiness import MAX_CHECKS, Check, ReadinessReport

Word = Annotated[str, MaxLen(64)]
Words = Annotated[list[Word], MaxLen(64)]
WaitSeconds = Annotated[int, Ge(0), Le(repair_wait.MAX_SECONDS)]

#: The entry of ``operations`` with which the policy of a node allows it.
OPERATION = "release-upgrade"
#: The override that allows an upgrade without a snapshot.
NO_SNAPSHOT = "no-snapshot"
#: The folder in a guest with the admin's repairs, which run between the installation and the reboot.
REPAIRS = "/etc/nanny-ops/repairs.d"
#: Default time limit in seconds, for the download and again for the installation.
TIMEOUT = 4 * 3600
#: Default hours for which the snapshot is kept: what a release breaks may show only when a weekly job runs.
SNAPSHOT_HOURS = 14 * 24


@dataclass(frozen=True, kw_only=True)
class ReleaseUpgrade:
    """The request to upgrade a guest to its next release."""

    #: The version of that release.
    to: Word = "13"
    #: The names of the readiness checks that do not refuse this upgrade.
    overrides: Words = field(default_factory=list)
    #: How long it waits for a repair after each failure, before the guest is rolled back.
    wait_for_repair_seconds: WaitSeconds = 0


@dataclass(frozen=True, kw_only=True)
class ReleaseReport:
    """The details of a release upgrade; the outcome says whether the guest has the new release."""

    #: The versions of the release that was found, and of the one that was ordered.
    old: Word = ""
    new: Word = ""
    #: The checks that would have refused it without their overrides.
    overridden: Words = field(default_factory=list)
    #: The check with which it began; null if it ended before.
    readiness: ReadinessReport | None = None
    #: What is left to do in the upgraded guest.
    to_do: Annotated[list[Check], MaxLen(MAX_CHECKS)] = field(default_factory=list)


@dataclass(frozen=True, kw_only=True)
class ReleaseUpgradeRequest:
    """A person's order to upgrade a guest from Debian 12 to 13; from ``rehearse`` on, the fields are a patch's."""

    agent_id: Annotated[str, MinLen(1), MaxLen(128)]
    vmid: Annotated[str, MaxLen(64)] | int
    #: The names of the readiness checks that shall not refuse it.
    overrides: Words = field(default_factory=list)
    #: How long it waits for a repair after each failure; with 0 the guest is rolled back at once.
    wait_for_repair_seconds: WaitSeconds = 0
    rehearse: bool = False
    rollback: Rollback = "auto"
    snapshot_max_age_hours: Annotated[int, Ge(0), Le(8760)] = SNAPSHOT_HOURS
    #: With the override ``no-snapshot``: the storage for a backup in place of the snapshot.
    backup_storage: Annotated[str, MaxLen(128)] = ""
    start_stopped: bool = False
    hooks: Annotated[list[Hook], MaxLen(MAX_HOOKS)] = field(default_factory=list)
    probes: Annotated[list[Probe], MaxLen(MAX_PROBES)] = field(default_factory=list)
    bake_seconds: Annotated[int, Ge(0), Le(MAX_STEP)] = 0
    timeout_seconds: Annotated[int, Ge(1), Le(MAX_STEP)] = TIMEOUT
    #: UTC in ISO 8601; empty means one hour from now, since its reboot is not meant for a later time.
    expires_at: Annotated[str, MaxLen(64)] = ""
    #: A reason to go ahead outside the guest's maintenance window.
    emergency: Emergency = ""
