"""Tables of installed packages and of versions."""

from sqlalchemy import JSON, Boolean, Column, ForeignKey, Index, Integer, LargeBinary, String, Table, Text

from nanny_ops.control.db.columns import Id, Instant, Sequence, metadata
from nanny_ops.control.db.columns import team as team_column

#: The installed packages of all targets that have the same ones, in any team; ``upkeep`` names a set in its body. The
#: id is the SHA-256 of the content, and ``body`` the compressed rows.
package_sets = Table(
    "package_sets",
    metadata,
    Column("id", Id, primary_key=True),
    Column("system", String(255), nullable=False),
    Column("release", String(255), nullable=False),
    Column("architecture", String(64), nullable=False),
    Column("manager", String(64), nullable=False),
    Column("reported_at", Instant, nullable=False),
    Column("body", LargeBinary, nullable=False),
)

#: The versions that a team's targets were offered: since when, and the last patch with it that was rolled back.
offered_versions = Table(
    "offered_versions",
    metadata,
    Column("team_id", Id, ForeignKey("teams.id"), primary_key=True),
    Column("name", String(255), primary_key=True),
    Column("version", String(255), primary_key=True),
    Column("first_seen_at", Instant, nullable=False),
    Column("rolled_back_at", Instant, index=True),
    Column("rolled_back_by", Id),
)

#: What a target of an unfinished rollout had after its patch; see ``tested_store.Proof``.
tested_sets = Table(
    "tested_sets",
    metadata,
    Column("rollout_id", Id, primary_key=True),
    Column("position", Integer, primary_key=True, autoincrement=False),
    team_column(),
    Column("platform", String(600), nullable=False),
    Column("set_id", Id, nullable=False),
    Column("held", JSON, nullable=False),
    Column("added", JSON, nullable=False),
    Column("images", JSON(none_as_null=True)),
    Column("ordered_at", Instant, nullable=False, server_default="0"),
    Column("deferred", JSON(none_as_null=True)),
    Column("own", JSON(none_as_null=True)),
)

#: The tags of container images that a team's guests run; see ``applications.store.Tag``.
image_tags = Table(
    "image_tags",
    metadata,
    Column("team_id", Id, ForeignKey("teams.id"), primary_key=True),
    Column("image", String(400), primary_key=True),
    Column("used_at", Instant, nullable=False),
    Column("due_at", Instant),
    Column("answer", JSON(none_as_null=True)),
    Column("seen", JSON, nullable=False),
)

#: Each change of a package on a target; see ``PackageHistoryRow``. Rows outlive their tasks, and move with their agent.
package_history = Table(
    "package_history",
    metadata,
    Column("id", Sequence, primary_key=True),
    team_column(),
    *(Column(name, Id, nullable=False) for name in ("agent_id", "task", "run")),
    Column("vmid", Integer),
    Column("time", Instant, nullable=False),
    # The end of the task that has made or noticed the change.
    Column("recorded_at", Instant, nullable=False),
    Column("changed_after", Instant),
    Column("security", Boolean),
    *(Column(name, Text, nullable=False) for name in ("target_id", "target", "name", "node")),
    *(Column(name, Text, nullable=False) for name in ("package", "old_version", "new_version", "action", "source")),
    *(Column(name, Text, nullable=False) for name in ("outcome", "run_name", "requester", "approver")),
    Index("ix_package_history_time_id", "time", "id"),
    Index("ix_package_history_vmid_time_id", "vmid", "time", "id"),
)

#: What the next reading of a target's packages is compared with; see ``package_history_store.Reading``.
package_readings = Table(
    "package_readings",
    metadata,
    Column("target_id", String(128), primary_key=True),
    team_column(),
    *(Column(name, Id, nullable=False) for name in ("agent_id", "set_id", "doubted_task")),
    Column("read_at", Instant, nullable=False),
    Column("changes", JSON, nullable=False),
)
