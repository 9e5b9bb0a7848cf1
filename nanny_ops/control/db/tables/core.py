"""Every table. JSON columns hold data that is never queried."""

from sqlalchemy import (
    JSON,
    BigInteger,
    Boolean,
    Column,
    Float,
    ForeignKey,
    Index,
    Integer,
    LargeBinary,
    String,
    Table,
    Text,
    literal_column,
)

from nanny_ops.control.db.columns import (
    Id,
    Instant,
    JsonText,
    OptionalId,
    Sequence,
    instants,
    partial_index,
)
from nanny_ops.control.db.columns import metadata as metadata
from nanny_ops.control.db.columns import team as _team

teams = Table(
    "teams",
    metadata,
    Column("id", Id, primary_key=True),
    Column("name", String(255), nullable=False, unique=True),
    Column("created_at", Instant, nullable=False),
    # The SSH key for the team's playbooks: a line of authorized_keys, and the encrypted private key.
    Column("ssh_public_key", String(255)),
    Column("ssh_private_key", LargeBinary),
)

users = Table(
    "users",
    metadata,
    Column("id", Id, primary_key=True),
    Column("email", String(255), nullable=False, unique=True),
    Column("name", String(255), nullable=False),
    Column("password_hash", String(255), nullable=False),
    Column("is_admin", Boolean, nullable=False),
    Column("disabled", Boolean, nullable=False),
    Column("created_at", Instant, nullable=False),
    Column("updated_at", Instant, nullable=False),
    # Access tokens that were issued earlier are refused: the password was changed then, or the account closed.
    Column("sessions_since", Instant),
)

memberships = Table(
    "memberships",
    metadata,
    Column("user_id", Id, ForeignKey("users.id"), primary_key=True),
    Column("team_id", Id, ForeignKey("teams.id"), primary_key=True),
    Column("role", String(16), nullable=False),
)

revoked_tokens = Table(
    "revoked_tokens",
    metadata,
    Column("jti", Id, primary_key=True),
    Column("expires_at", Instant, nullable=False, index=True),
)

device_codes = Table(
    "device_codes",
    metadata,
    Column("device_hash", String(64), primary_key=True),
    Column("user_code", String(16), nullable=False, unique=True),
    Column("status", String(16), nullable=False),
    Column("claims", JSON, nullable=False),
    Column("peer", String(64), nullable=False),
    Column("poll_interval", Integer, nullable=False),
    Column("polled_at", Instant),
    Column("created_at", Instant, nullable=False),
    Column("expires_at", Instant, nullable=False, index=True),
    Column("decided_by", Id),
    Column("decided_at", Instant),
    Column("team_id", Id, ForeignKey("teams.id")),
    Column("agent_id", Id),
)

agents = Table(
    "agents",
    metadata,
    Column("id", Id, primary_key=True),
    _team(),
    Column("hostname", String(255), nullable=False),
    Column("platform", String(255), nullable=False),
    Column("platform_family", String(255), nullable=False),
    Column("version", String(255), nullable=False),
    Column("primary_ip", String(64), nullable=False),
    Column("kernel_version", String(255), nullable=False),
    Column("os_type", String(255), nullable=False),
    Column("all_ips", JSON, nullable=False),
    Column("status", String(16), nullable=False),
    Column("cluster_pk", Id, ForeignKey("clusters.id")),
    Column("enrolled_by", Id),
    Column("created_at", Instant, nullable=False),
    Column("last_seen", Instant),
    Column("revoked_at", Instant),
    Column("tags", JSON, nullable=False, server_default="[]"),
    # For an enrollment by token: the id of the attempt, so that a retry finds the same agent.
    Column("attempt", String(64)),
    Column("dialect", String(16), nullable=False, server_default="guide"),
    # When it last had an event stream, to the minute; until it has had one, when it first tried.
    Column("stream_seen_at", Instant),
    # The host name with which it was enrolled, once its node has been renamed.
    Column("enrolled_as", String(255)),
    # The last reported ``NodeKernels``.
    Column("kernels", JSON),
    Index("ix_agents_attempt", "attempt", unique=True),
    Index("ix_agents_team_id_hostname", "team_id", "hostname"),
)

#: The local policy that an agent reported, and when.
agent_policies = Table(
    "agent_policies",
    metadata,
    Column("agent_id", Id, ForeignKey("agents.id"), primary_key=True),
    _team(),
    Column("body", JSON, nullable=False),
    Column("at", Instant, nullable=False),
)

refresh_families = Table(
    "refresh_families",
    metadata,
    Column("id", Id, primary_key=True),
    Column("agent_id", Id, ForeignKey("agents.id"), nullable=False, index=True),
    _team(),
    Column("generation", Integer, nullable=False),
    Column("salt", String(64), nullable=False),
    Column("created_at", Instant, nullable=False),
    Column("used_at", Instant),
    Column("revoked_at", Instant),
)

tokens = Table(
    "tokens",
    metadata,
    Column("id", Id, primary_key=True),
    Column("kind", String(16), nullable=False),
    Column("hash", String(64), nullable=False, unique=True),
    _team(),
    Column("name", String(128), nullable=False),
    Column("created_by", Id, nullable=False),
    Column("created_at", Instant, nullable=False),
    Column("expires_at", Instant, nullable=False),
    Column("agent_id", Id, ForeignKey("agents.id")),
    Column("scopes", JSON, nullable=False),
    Column("ranges", JSON, nullable=False),
    Column("tags", JSON, nullable=False),
    Column("max_uses", Integer),
    Column("uses", Integer, nullable=False),
    Column("last_used_at", Instant),
    Column("revoked_at", Instant),
    Index("ix_tokens_team_id_kind", "team_id", "kind"),
)

metrics = Table(
    "metrics",
    metadata,
    Column("agent_id", Id, primary_key=True),
    Column("at", Instant, primary_key=True),
    _team(),
    Column("cpu_usage", Float, nullable=False),
    Column("memory_used", BigInteger, nullable=False),
    Column("memory_total", BigInteger, nullable=False),
    Column("disk_usage", Float, nullable=False),
    Column("load_avg_1", Float, nullable=False),
    Column("body", LargeBinary, nullable=False),
    Column("received_at", Instant, nullable=False),
    Index("ix_metrics_received_at", "received_at"),
)

#: A script without a team is shipped and belongs to all. An id names one immutable version.
scripts = Table(
    "scripts",
    metadata,
    Column("id", String(128), primary_key=True),
    Column("team_id", Id, ForeignKey("teams.id")),
    Column("name", String(128), nullable=False),
    Column("description", String(1024), nullable=False),
    Column("content", LargeBinary, nullable=False),
    Column("sha256", String(64), nullable=False),
    Column("shipped", Boolean, nullable=False),
    Column("families", JSON, nullable=False),
    Column("created_by", Id),
    Column("created_at", Instant, nullable=False),
)

#: Public keys; ``id`` is made of team and key, so that a key exists once per team. Without a team it is the control
#: plane's own and visible to all.
signing_keys = Table(
    "signing_keys",
    metadata,
    Column("id", Id, primary_key=True),
    Column("key_id", Id, nullable=False),
    Column("team_id", Id, ForeignKey("teams.id"), index=True),
    Column("public_key", Id, nullable=False),
    Column("name", String(255), nullable=False),
    Column("is_control_plane", Boolean, nullable=False),
    Column("added_at", Instant, nullable=False),
    Column("added_by", Id),
    Column("retired_at", Instant),
)

#: Endorsements of one key by another.
signing_key_endorsements = Table(
    "signing_key_endorsements",
    metadata,
    Column("key_pk", Id, ForeignKey("signing_keys.id"), primary_key=True),
    Column("by_pk", Id, ForeignKey("signing_keys.id"), primary_key=True),
    Column("signature", String(128), nullable=False),
    Column("added_at", Instant, nullable=False),
)

script_signatures = Table(
    "script_signatures",
    metadata,
    Column("script_id", String(128), ForeignKey("scripts.id"), primary_key=True),
    Column("key_pk", Id, ForeignKey("signing_keys.id"), primary_key=True),
    Column("signature", String(128), nullable=False),
    Column("added_at", Instant, nullable=False),
    Column("added_by", Id),
)

#: Releases of the agent; an id always names the same archive. Its bytes are in numbered pieces, so that every process
#: of a control plane can serve any part without reading the whole.
releases = Table(
    "releases",
    metadata,
    Column("id", String(128), primary_key=True),
    _team(),
    Column("version", String(64), nullable=False),
    Column("sha256", String(64), nullable=False),
    Column("size", BigInteger, nullable=False),
    Column("created_by", Id, nullable=False),
    Column("created_at", Instant, nullable=False),
)

release_pieces = Table(
    "release_pieces",
    metadata,
    Column("release_id", String(128), ForeignKey("releases.id"), primary_key=True),
    Column("position", Integer, primary_key=True),
    Column("content", LargeBinary, nullable=False),
)

release_signatures = Table(
    "release_signatures",
    metadata,
    Column("release_id", String(128), ForeignKey("releases.id"), primary_key=True),
    Column("key_pk", Id, ForeignKey("signing_keys.id"), primary_key=True),
    Column("signature", String(128), nullable=False),
    Column("added_at", Instant, nullable=False),
    Column("added_by", Id),
)

_APPLIED = "kind = 'patch' AND json_extract(request, '$.mode') = 'apply'"
operations = Table(
    "operations",
    metadata,
    Column("id", Id, primary_key=True),
    _team(),
    Column("agent_id", OptionalId, ForeignKey("agents.id")),
    Column("kind", String(16), nullable=False),
    Column("status", String(16), nullable=False),
    Column("outcome", String(32)),
    Column("reason", Text, nullable=False),
    Column("target", String(64), nullable=False),
    Column("vmid", Integer),
    Column("script_id", String(128)),
    Column("request", JSON, nullable=False),
    Column("result", JSON),
    # Of a patch that has ended; see ``protocol.verdict``.
    Column("verdict", JSON),
    Column("created_by", Id, nullable=False),
    Column("created_at", Instant, nullable=False),
    Column("updated_at", Instant, nullable=False),
    Column("expires_at", Instant, nullable=False),
    *instants("delivered_at", "started_at", "finished_at"),
    Column("lease_token", Integer, nullable=False),
    Column("claim", String(64)),
    # When the lease expires; since when its holder is silent; until when the target is held; when a waiting order last
    # asked for its target.
    *instants("lease_until", "silent_at", "held_until", "asked_at"),
    # When its output was deleted by retention.
    *instants("outputs_dropped_at"),
    Index("ix_operations_finished_at", "finished_at"),
    Index("ix_operations_outputs", "outputs_dropped_at", "finished_at"),
    Index("ix_operations_held_until", "held_until"),
    Index("ix_operations_asked_at", "asked_at"),
    # The parent order that has placed it. No foreign key: retention may delete a parent first.
    Column("parent_id", String(64), index=True),
    # A request repeated with the same Idempotency-Key returns the first one's operation.
    Column("request_key", String(64)),
    Column("request_digest", String(64)),
    Index("ix_operations_request_key", "request_key"),
    Index("ix_operations_agent_id_status", "agent_id", "status"),
    Index("ix_operations_team_id_created_at", "team_id", "created_at"),
    Index("ix_operations_team_id_kind_created_at", "team_id", "kind", "created_at"),
    Index("ix_operations_team_id_kind_agent_id_created_at", "team_id", "kind", "agent_id", "created_at"),
    Index("ix_operations_vmid", "vmid"),
    # Set when its guest leaves ``vmid``; see ``guests.store.guest_orders``.
    Column("guest_id", Id),
    partial_index("ix_operations_guest_id", "guest_id", where="guest_id IS NOT NULL"),
    Index("ix_operations_status_expires_at", "status", "expires_at"),
    # With ``kind``, SQLite prefers them to the indexes of all orders.
    partial_index("ix_operations_applied", "team_id", "kind", "created_at", where=_APPLIED),
    partial_index("ix_operations_applied_vmid", "vmid", "kind", where=_APPLIED),
    # The list of tasks filters and counts by these, since a request with many holds makes a row slow to read.
    partial_index(
        "ix_operations_listed",
        *("team_id", "created_at", "kind", "status", "created_by", "id"),
        where="created_by != 'regression-check'",
    ),
)
#: The condition for a task that is not only a regression check. It is that of an index, so it has no parameters.
IS_LISTED = operations.c.created_by != literal_column("'regression-check'")
#: The condition for a patch that is not a dry run. It is that of two indexes, so it has no parameters.
IS_APPLIED_PATCH = (operations.c.kind == literal_column("'patch'")) & (
    JsonText(operations.c.request, "mode") == literal_column("'apply'")
)

package_changes = Table(
    "package_changes",
    metadata,
    Column("operation_id", Id, ForeignKey("operations.id"), primary_key=True),
    Column("position", Integer, primary_key=True),
    _team(),
    Column("name", String(255), nullable=False),
    Column("version", String(255), nullable=False),
    Column("old_version", String(255), nullable=False),
    Column("action", String(64), nullable=False),
    Column("security", Boolean),
    Column("repository", String(255), nullable=False),
    Column("size", BigInteger),
)

#: A patch job's report, without its packages.
patch_reports = Table(
    "patch_reports",
    metadata,
    Column("operation_id", Id, ForeignKey("operations.id"), primary_key=True),
    _team(),
    Column("body", JSON, nullable=False),
)

#: Identities that two machines use; without ``until`` it is permanent.
duplicates = Table(
    "duplicates",
    metadata,
    Column("agent_id", Id, ForeignKey("agents.id"), primary_key=True),
    _team(),
    Column("since", Instant, nullable=False),
    Column("until", Instant),
    Column("reason", String(255), nullable=False),
)

#: The last reported state of a package on a target.
packages = Table(
    "packages",
    metadata,
    Column("agent_id", Id, ForeignKey("agents.id"), primary_key=True),
    Column("target", String(64), primary_key=True),
    Column("name", String(255), primary_key=True),
    _team(),
    Column("installed", String(255), nullable=False),
    Column("candidate", String(255), nullable=False),
    Column("security", Boolean),
    Column("operation_id", Id, ForeignKey("operations.id"), nullable=False, index=True),
    Column("seen_at", Instant, nullable=False),
    Column("left_because", String(64), nullable=False, server_default=""),
    Index("ix_packages_team_id_name", "team_id", "name"),
    partial_index(
        "ix_packages_waiting", "team_id", "target", "agent_id", "installed", "security", where="installed != candidate"
    ),
    partial_index("ix_packages_left", "team_id", "left_because", where="installed != candidate"),
)

events = Table(
    "events",
    metadata,
    Column("seq", Sequence, primary_key=True, autoincrement=True),
    _team(),
    Column("topic", String(64), nullable=False),
    Column("subject", Id, nullable=False),
    Column("kind", String(64), nullable=False),
    Column("payload", JSON, nullable=False),
    Column("at", Instant, nullable=False, index=True),
    # What an event of the fleet is about, as in the record of its payload.
    Column("object", String(255)),
    Index("ix_events_subject_seq", "subject", "seq"),
    partial_index("ix_events_object_seq", "object", "seq", where="object IS NOT NULL"),
    partial_index("ix_events_subject_kind_seq", "subject", "kind", "seq", where="object IS NOT NULL"),
    sqlite_autoincrement=True,
)

#: Append-only and without foreign keys, so that entries outlive what they refer to.
audit = Table(
    "audit",
    metadata,
    Column("seq", BigInteger, primary_key=True, autoincrement=False),
    # The hash of a row covers this number, and the check must read a manipulated one that is no valid time.
    Column("at", BigInteger, nullable=False),  # microseconds since 1970, which the hash covers as a number
    Column("kind", String(16), nullable=False),
    Column("actor", Id, nullable=False),
    Column("name", String(255), nullable=False),
    Column("token_id", Id, nullable=False),
    Column("action", String(32), nullable=False),
    Column("object", String(128), nullable=False),
    Column("team_id", Id, nullable=False),
    Column("peer", String(64), nullable=False),
    Column("request_id", String(64), nullable=False),
    Column("detail", Text, nullable=False),
    Column("prev", String(64), nullable=False),
    Column("hash", String(64), nullable=False),
    Index("ix_audit_object_action", "object", "action"),
    Index("ix_audit_team_id_seq", "team_id", "seq"),
)

#: One row: the last of the log, signed.
audit_head = Table(
    "audit_head",
    metadata,
    Column("id", Integer, primary_key=True, autoincrement=False),
    Column("seq", BigInteger, nullable=False),
    Column("hash", String(64), nullable=False),
    Column("signature", String(64), nullable=False),
)
