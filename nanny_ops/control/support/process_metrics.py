"""Metrics of this process for Prometheus."""

from prometheus_client import CollectorRegistry, Counter, Gauge, Histogram


class ProcessMetrics:
    """Metrics in a registry of their own, so that two apps in one process do not share them."""

    def __init__(self) -> None:
        """Register all metrics."""
        self.registry = CollectorRegistry()
        self.requests = Counter(
            "nanny_http_requests", "HTTP requests answered.", ["method", "status"], registry=self.registry
        )
        self.seconds = Histogram(
            "nanny_http_request_seconds",
            "Seconds from request to response, streams excluded.",
            registry=self.registry,
            buckets=(0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 10),
        )
        self.sockets = Gauge("nanny_websockets_open", "Open WebSockets.", registry=self.registry)
        self.streams = Gauge("nanny_streams_open", "Open event streams.", registry=self.registry)
        self.writable = Gauge(
            "nanny_storage_writable",
            "0 while the database or the data directory cannot be written.",
            registry=self.registry,
        )
        self._register_load()
        self.operations = Counter("nanny_operations", "Tasks ended.", ["kind", "outcome"], registry=self.registry)
        self.verdicts = Counter(
            "nanny_patch_verdicts", "Patches ended, by health result.", ["level"], registry=self.registry
        )
        self.silences = Counter(
            "nanny_leases_lapsed",
            "Agents that stopped reporting while they ran a task.",
            ["kind"],
            registry=self.registry,
        )
        self.deferrals = Counter(
            "nanny_orders_deferred",
            "Requests to start a task that were deferred, by the limit that was reached.",
            ["bound"],
            registry=self.registry,
        )
        self.duplicates = Gauge(
            "nanny_agents_duplicate", "Agents that get no tasks until a user decides.", registry=self.registry
        )
        self.resting = Gauge(
            "nanny_nodes_resting", "Nodes that are paused after repeated failures.", registry=self.registry
        )
        self.rests = Counter("nanny_nodes_rested", "Pauses of nodes after repeated failures.", registry=self.registry)
        self.pruned = Counter(
            "nanny_rows_pruned", "Old rows and outputs that were deleted.", ["what"], registry=self.registry
        )

    def _register_load(self) -> None:
        self.backlog = Gauge(
            "nanny_write_backlog",
            "Readings and other background writes that wait for the database.",
            registry=self.registry,
        )
        self.lag = Gauge(
            "nanny_event_loop_lag_seconds", "Seconds by which the event loop is late.", registry=self.registry
        )
        self.database_wait = Gauge(
            "nanny_database_wait_seconds",
            "Seconds for which the oldest read or urgent write has waited for its turn.",
            registry=self.registry,
        )
        self.shed = Counter(
            "nanny_requests_shed",
            "Requests of agents that were put off because the control plane was overloaded.",
            ["what"],
            registry=self.registry,
        )
