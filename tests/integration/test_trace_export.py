"""Traces reach an OpenTelemetry collector by HTTP."""

from http.server import BaseHTTPRequestHandler, HTTPServer
from queue import Queue
from threading import Thread

import pytest
from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest

from covey.model.services.timeline import Stage, Step
from manager.metrics.tracing.exporter import open_traces
from manager.metrics.tracing.task_traces import Trace


def test_a_collector_receives_the_steps_of_a_task(monkeypatch: pytest.MonkeyPatch) -> None:
    received = Queue[ExportTraceServiceRequest]()

    class Collector(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            body = self.rfile.read(int(self.headers["Content-Length"]))
            received.put(ExportTraceServiceRequest.FromString(body))
            self.send_response(200)
            self.end_headers()

        def log_message(self, format: str, *args: object) -> None:
            pass

    monkeypatch.setenv("OTEL_BSP_SCHEDULE_DELAY", "10")
    monkeypatch.setenv("OTEL_EXPORTER_OTLP_COMPRESSION", "none")
    monkeypatch.setenv("NO_PROXY", "127.0.0.1")
    with HTTPServer(("127.0.0.1", 0), Collector) as server:
        Thread(target=server.serve_forever, daemon=True).start()
        writer = open_traces(f"http://127.0.0.1:{server.server_port}/v1/traces")
        assert writer is not None
        writer.write(Trace("start web.1", 10**9, (Step(Stage.IMAGE, 0, 800),), {"covey.service": "web"}))
        names = set[str]()
        while len(names) < 2:
            for resource in received.get(timeout=30).resource_spans:
                names.update(span.name for scope in resource.scope_spans for span in scope.spans)
        server.shutdown()
    assert names == {"image", "start web.1"}
