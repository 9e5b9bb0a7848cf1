"""The settings that rollouts and schedules need; those work from the database alone."""

from sqlalchemy import select

from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.account import runtime_settings

#: Each control plane stores these at its start if its configuration has them, under the name with this prefix.
PUBLISHED = ("snapshot_prune", "patch_node_limit", "patch_storage_limit", "patch_cluster_limit")
CONFIGURED = "configured."


def in_force(tx: Tx) -> dict[str, str]:
    """Return those published settings that are set: by the configuration, or else by an admin."""

    def read() -> dict[str, str]:
        rows = {row.name: row.value for row in tx.connection.execute(select(runtime_settings))}
        return {name: value for name in PUBLISHED if (value := rows.get(CONFIGURED + name, rows.get(name)))}

    return tx.found(("published settings",), read)
