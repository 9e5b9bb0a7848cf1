"""The patch status of hosts and guests."""

from dataclasses import dataclass, field

from nanny_ops.protocol.condition import Condition, Story
from nanny_ops.protocol.kept_by import KeptBy
from nanny_ops.protocol.views.image import ImageCounts
from nanny_ops.protocol.views.update_state import Support, UpdateState
from nanny_ops.protocol.views.updater import ApplicationStatus


@dataclass(frozen=True, kw_only=True)
class UpkeepRow:
    """The patch status of a target; ``pending`` and ``security`` count packages, null if unknown."""

    #: ``host``, ``lxc:<vmid>`` or ``qemu:<vmid>``.
    target: str
    name: str
    node: str
    vmid: int | None
    guest_id: str | None
    agent_id: str | None
    cluster_name: str | None
    state: UpdateState
    #: Why it is unknown, the error of the last check, and why security fixes were not installed.
    why: str
    pending: int | None
    security: int | None
    #: Pending updates whose repository does not mark security fixes; if there are any, ``security`` is a minimum.
    unrated: int = 0
    #: Packages that could be upgraded and are held, phased, excluded or kept back.
    left: int | None
    restart_required: bool | None
    restart_why: list[str] = field(default_factory=list)
    #: Services that still use replaced files; on a node ``qemu:<vmid>`` is the process of a virtual machine.
    services: list[str] = field(default_factory=list)
    #: Whether it is a virtual machine whose QEMU process uses files that were replaced on its node.
    old_qemu: bool = False
    #: A sentence for each update of a node that is installed, but does not run. Its ``state`` is then ``pending``.
    not_running: list[str] = field(default_factory=list)
    system: str = ""
    support: Support = "unknown"
    #: The last day of support, if known.
    supported_until: str = ""
    looked_at: str | None = None
    age_seconds: int | None = None
    operation_id: str | None = None
    #: The ids of its last patches that an admin has undone by a rollback, a restore or by hand.
    undone_patches: list[str] = field(default_factory=list)
    #: The container images of a guest; null if it has none. ``state`` includes them, ``package_state`` does not.
    images: ImageCounts | None = None
    package_state: UpdateState | None = None
    #: What keeps a guest current that nanny-ops leaves alone; unless it is ``admin``, ``state`` is ``unknown``.
    kept_by: KeptBy = ""
    #: The applications of a guest that have an updater. One with a newer version makes ``state`` pending.
    applications: list[ApplicationStatus] = field(default_factory=list)
    #: Software that it has and of which ``state`` says nothing: ``Podman's images`` or ``snaps``.
    unchecked: list[str] = field(default_factory=list)
    #: Up to 100 updates without a security fix that its package manager holds or pins; they are not ``pending``.
    pinned: list[str] = field(default_factory=list)
    #: Other programs that install updates on it, such as ``unattended-upgrades``.
    automatic_updates: list[str] = field(default_factory=list)
    #: Whether its patches have left it working, of which its updates say nothing.
    condition: Condition | None = None
    #: Null unless it needs attention, or a failure still keeps an update from it.
    story: Story | None = None
