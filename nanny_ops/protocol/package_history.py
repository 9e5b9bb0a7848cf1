"""The package history: each change of a package on a host or guest."""

from dataclasses import dataclass


@dataclass(frozen=True, kw_only=True)
class PackageHistoryRow:
    """One change of one package. The fields are the columns of the export; names are those at the time."""

    #: When the step ended that made the change. With ``changed_after``: when the change was noticed.
    time: str
    #: The name of the guest or host; then ``host``, ``lxc:<vmid>`` or ``qemu:<vmid>``.
    name: str
    target: str
    node: str
    package: str
    #: Empty if the package was not installed, or is no longer.
    old_version: str
    new_version: str
    #: install, upgrade, downgrade or remove; change if the order of the versions is unknown.
    action: str
    #: Whether the new version was a security update; null if that is unknown.
    security: bool | None
    #: patch, downgrade, automatic_downgrade, bisection, rollback, other_tool or unknown.
    source: str
    #: Of a change that was only noticed: the previous reading of the installed packages. Else null.
    changed_after: str | None
    #: The task that made the change, its outcome, and its rollout or other parent; empty for ``other_tool``.
    task: str
    outcome: str
    run: str
    run_name: str
    #: E-mail addresses; several approvers are separated by commas.
    requester: str
    approver: str
    #: The ID of the guest, or of the host's agent; it stays the same after a migration or a change of name.
    target_id: str
