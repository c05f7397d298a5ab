"""coveyd's metrics: this node, its processes and disk, and when its certificate will expire."""

import shutil
from collections.abc import Callable, Iterable, Iterator, Sequence

from covey.metrics.family import MetricFamily, counter, gauge

from .daemon import Daemon
from .supervisor import Child, ChildState


def read_metrics(daemon: Daemon) -> Callable[[], Iterable[MetricFamily]]:
    """Copy what the metrics are computed from."""
    expiry_ns = daemon.known[1].not_after_ns if daemon.known else 0
    locked = daemon.locked is not None
    children, name, state = daemon.processes.children(), daemon.settings.node_name, daemon.state

    def compute() -> Iterable[MetricFamily]:
        disk = shutil.disk_usage(state)
        return coveyd_families(children, expiry_ns, name, disk.free, disk.total, locked=locked)

    return compute


def coveyd_families(
    children: Sequence[Child] = (),
    certificate_expiry_ns: int = 0,
    node_name: str = "",
    disk_free_bytes: int = 0,
    disk_size_bytes: int = 0,
    *,
    locked: bool = False,
) -> Iterator[MetricFamily]:
    """Return all metrics of coveyd."""
    yield gauge("covey_node_info", "Always 1. Its label is the name of this node.", {node_name: 1}, ("node",))
    yield gauge(
        "covey_node_disk_free_bytes",
        "Free space on the disk with images, containers and volumes.",
        disk_free_bytes,
    )
    yield gauge(
        "covey_node_disk_size_bytes", "Size of the disk with images, containers and volumes.", disk_size_bytes
    )
    yield gauge("covey_node_locked", "Whether this manager waits for `covey unlock`.", locked)
    yield gauge(
        "covey_process_running",
        "Whether a process that coveyd supervises is running.",
        {child.name: child.state is ChildState.RUNNING for child in children},
        ("name",),
    )
    yield counter(
        "covey_process_restarts_total",
        "How often a process exited unexpectedly and was started again.",
        {child.name: child.restarts for child in children},
        ("name",),
    )
    yield gauge(
        "covey_node_certificate_expiry_timestamp_seconds",
        "When this node's certificate expires, in seconds since 1970; 0 if the host is not in a cluster.",
        certificate_expiry_ns / 1e9,
    )
