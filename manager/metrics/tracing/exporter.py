"""Sends the traces of tasks to an OpenTelemetry collector, while this manager leads.

A few seconds of traces can be lost when the leader changes.
"""

# shell: follows the store, and hands traces to OpenTelemetry

import logging
import sys
from importlib import import_module
from typing import Protocol, cast

from covey.io import call_errors
from manager.store.store import Store
from manager.store.watch_queue import Lagged

from .task_traces import Trace, traces_of

log = logging.getLogger(__name__)


class TraceWriter(Protocol):
    """Takes traces. It never waits for the collector."""

    def write(self, trace: Trace) -> None:
        """Take one trace."""


def open_traces(endpoint: str) -> TraceWriter | None:
    """Open what sends traces to the collector at `endpoint`; None if there is no endpoint, or no OpenTelemetry."""
    if not endpoint:
        return None
    try:
        return cast(TraceWriter, import_module("manager.metrics.tracing.spans").open_writer(endpoint))
    except ImportError as error:
        log.error(
            "otlp-endpoint is set, but no traces are sent, as OpenTelemetry is not installed (%s); install it next to "
            "Covey: %s -m pip install opentelemetry-exporter-otlp-proto-http",
            error,
            sys.executable,
        )
        return None


async def export_traces(store: Store, writer: TraceWriter) -> None:
    """Write the traces that commits complete, until cancelled or until the store is closed."""
    while True:
        watch = store.watch()
        try:
            async for commit in watch:
                with call_errors.contained("the traces of a commit"):
                    for trace in traces_of(store, commit):
                        writer.write(trace)
            return
        except Lagged as error:
            log.warning("some traces are missing: %s", error)
        finally:
            watch.close()
