"""What the usage history records, in which units and steps. Agents and clients share it. Pure.

A step has a *sum* and a *peak* of each metric. For a counter, they are its increase in the step, and its largest increase
in one sampling period. For a level, they are its integral over seconds, and its highest sample. Sums can be added over
steps and over nodes, which means cannot.
"""

from typing import NamedTuple

STEPS_S = (60, 600, 3_600)
"""Each divides the next."""


class UsageMetric(NamedTuple):
    """Users see the stored value divided by `scale`; that of a counter, per second. `unit` is that of the result."""

    name: str
    title: str
    unit: str
    is_level: bool = False
    scale: int = 1

    @property
    def has_total(self) -> bool:
        """Whether its sum means anything to users."""
        return not self.is_level and self.unit != "ms"


CPU = UsageMetric("cpu", "CPU", "percent", scale=10_000)  # stored as microseconds
MEMORY = UsageMetric("memory", "memory", "bytes", is_level=True)
RECEIVED = UsageMetric("received", "network in", "bytes/s")
SENT = UsageMetric("sent", "network out", "bytes/s")
READ = UsageMetric("read", "disk read", "bytes/s")
WRITTEN = UsageMetric("written", "disk written", "bytes/s")
DISK_FREE = UsageMetric("disk_free", "free disk", "bytes", is_level=True)
"""Its peak is its lowest sample. A step whose sum is 0 has no reading of it."""
REQUESTS = UsageMetric("requests", "requests", "1/s")
SERVER_ERRORS = UsageMetric("server_errors", "server errors", "1/s")
ANSWERS = UsageMetric("answers", "answers of tasks", "1/s")
RESPONSE_TIME = UsageMetric("response_time", "response time", "ms")
"""Its sum is of all `ANSWERS`, and users see it divided by those. Their peak is the highest mean of a step."""
RESTARTS = UsageMetric("restarts", "restarts", "1/s")
OOM_KILLS = UsageMetric("oom_kills", "kills for memory", "1/s")
CPU_LIMIT = UsageMetric("cpu_limit", "CPU limit", "percent", is_level=True, scale=10**7)  # as nano CPUs
MEMORY_LIMIT = UsageMetric("memory_limit", "memory limit", "bytes", is_level=True)

EVENTS = (REQUESTS, SERVER_ERRORS, RESTARTS, OOM_KILLS)
"""They also happen while no task runs. A node has the sum of those of its services."""
LIMITS = (CPU_LIMIT, MEMORY_LIMIT)
"""The sums for a service's running tasks."""
METRICS = (CPU, MEMORY, RECEIVED, SENT, READ, WRITTEN, DISK_FREE, *EVENTS, *LIMITS, ANSWERS, RESPONSE_TIME)
"""In the order of the columns in the history's file. New ones go to the end."""


class ServiceTraffic(NamedTuple):
    """What a node's proxy has counted for the routes of a service in some time. See `RouteTraffic`."""

    service_name: str
    requests: int = 0
    errors: int = 0
    refused: int = 0
    answers: int = 0
    answers_ms: int = 0
