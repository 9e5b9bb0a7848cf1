"""Messages of NannyAgent that differ from version 1 of the API."""

from dataclasses import dataclass, field
from typing import Annotated, Literal

from annotated_types import Ge, Le, MaxLen

from nanny_ops.protocol.metrics import Amount, Percent, Text

#: Protocol of an agent: version 1 of the API (the value ``guide``), or that of NannyAgent.
Dialect = Literal["guide", "nannyagent"]
API_V1: Dialect = "guide"
NANNYAGENT: Dialect = "nannyagent"
#: Text that a response to a poll must contain; otherwise these agents give up.
PENDING = "device not authorized yet"
#: Bytes in one of their gigabytes; they round to the hundredth.
GIGABYTE = 2**30

Gigabytes = Annotated[float, Ge(0), Le(2**33 - 1)]
Address = Annotated[str, MaxLen(64)]


@dataclass(frozen=True, kw_only=True)
class LegacyFilesystem:
    """A mounted file system; ``device`` is empty in practice."""

    mount_path: Annotated[str, MaxLen(4096)]
    total_gb: Gigabytes
    used_gb: Gigabytes
    free_gb: Gigabytes
    usage_percent: Percent
    device: Text = ""


@dataclass(frozen=True, kw_only=True)
class LegacyLoad:
    """The load of the last minutes."""

    one_min: Amount = 0.0
    five_min: Amount = 0.0
    fifteen_min: Amount = 0.0


@dataclass(frozen=True, kw_only=True)
class LegacyNetwork:
    """Traffic since boot; both are 0 unless both are known."""

    in_gb: Amount = 0.0
    out_gb: Amount = 0.0


@dataclass(frozen=True, kw_only=True)
class LegacySystem:
    """Measured values; percentages from 0 to 100."""

    cpu_percent: Percent
    cpu_cores: Annotated[int, Ge(0), Le(65536)]
    memory_used_gb: Gigabytes
    memory_total_gb: Gigabytes
    memory_percent: Percent = 0.0
    disk_used_gb: Gigabytes
    disk_total_gb: Gigabytes
    disk_usage_percent: Percent
    filesystems: Annotated[list[LegacyFilesystem], MaxLen(1024)] = field(default_factory=list)
    load_average: LegacyLoad = field(default_factory=LegacyLoad)
    network_stats: LegacyNetwork = field(default_factory=LegacyNetwork)
    kernel_version: Text = ""


@dataclass(frozen=True, kw_only=True)
class LegacyMetrics:
    """Metrics of a host, without a time and a host name."""

    action: Literal["ingest-metrics"] = "ingest-metrics"
    system_metrics: LegacySystem
    os_info: Text = ""
    os_version: Text = ""
    os_type: Text = ""
    platform_family: Text = ""
    version: Text = ""
    primary_ip: Address = ""
    kernel_version: Text = ""
    arch: Text = ""
    all_ips: Annotated[list[Address], MaxLen(256)] = field(default_factory=list)
