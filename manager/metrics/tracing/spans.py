"""Passes traces to OpenTelemetry, whose own thread sends them. Needs the extra `otel`."""

from opentelemetry.context import Context
from opentelemetry.exporter.otlp.proto.http.trace_exporter import OTLPSpanExporter
from opentelemetry.sdk.resources import Resource
from opentelemetry.sdk.trace import SpanProcessor, TracerProvider
from opentelemetry.sdk.trace.export import BatchSpanProcessor
from opentelemetry.trace import Status, StatusCode, set_span_in_context

from .task_traces import Trace


class SpanWriter:
    """Writes traces as spans. They wait in a bounded queue, and the oldest are dropped if nobody takes them."""

    def __init__(self, processor: SpanProcessor) -> None:
        # Without `shutdown_on_exit`, a collector that does not answer cannot delay the end of the manager.
        resource = Resource.create({"service.name": "covey"})
        provider = TracerProvider(resource=resource, shutdown_on_exit=False)
        provider.add_span_processor(processor)
        self._tracer = provider.get_tracer("covey")

    def write(self, trace: Trace) -> None:
        """Write a trace: one span for the whole, and below it one for each step."""
        begin_ms, end_ms = trace.steps[0].begin_ms, trace.steps[-1].end_ms
        status = Status(StatusCode.ERROR, trace.fault) if trace.fault else Status(StatusCode.OK)
        whole = self._tracer.start_span(
            trace.name, Context(), attributes=trace.attributes, start_time=trace.at_ns(begin_ms)
        )
        below = set_span_in_context(whole, Context())
        for step in trace.steps:
            span = self._tracer.start_span(step.stage.value, below, start_time=trace.at_ns(step.begin_ms))
            if not step.done:
                span.set_status(status)
            span.end(trace.at_ns(step.end_ms))
        whole.set_status(status)
        whole.end(trace.at_ns(end_ms))


def open_writer(endpoint: str) -> SpanWriter:
    """Open a writer for the collector at this URL."""
    return SpanWriter(BatchSpanProcessor(OTLPSpanExporter(endpoint=endpoint)))
