"""Which targets run a database; a wrong guess only changes which guest becomes the canary."""

import re
from collections.abc import Mapping, Sequence

from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet import installed as fleet_installed
from nanny_ops.control.fleet.selection import Candidate
from nanny_ops.control.fleet.store import package_set_store
from nanny_ops.control.fleet.store.patch_status_store import PatchStatus
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.protocol.agents.restart import DATABASE

#: The packages of database servers in Debian, in the distributions with rpm, and in Alpine; not their clients.
_SERVER = re.compile(
    rb"\n(?:postgresql-?\d+(?:-server)?|postgresql-server|(?:mariadb|mysql|percona-server)-(?:community-)?server\S*"
    rb"|MariaDB-server|mongodb(?:-org)?-server|(?:redis|valkey)(?:-server)?|influxdb\d?|clickhouse-server"
    rb"|elasticsearch|opensearch|mssql-server|cassandra|couchdb) "
)
#: A name or a tag also tells of a database that runs in Docker, and of a guest that was never scanned.
_WORD = re.compile(rf"(?<![a-z])(?:db|dbs|database|sql|pg|pgsql|mssql)(?![a-z])|{DATABASE.pattern}")


def among(tx: Tx, targets: Sequence[Candidate], statuses: Mapping[TargetId, PatchStatus]) -> set[TargetId]:
    """Return the targets that have a database server installed, or whose name or tags say so."""
    sets = {place: found.set_id for place, status in statuses.items() if (found := fleet_installed.of(status))}
    with_server = package_set_store.matching(tx, set(sets.values()), _SERVER)
    return {
        target.place
        for target in targets
        if sets.get(target.place) in with_server or _WORD.search(" ".join([target.name.lower(), *target.tags]))
    }
