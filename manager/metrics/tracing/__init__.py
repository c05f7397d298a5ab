"""Traces: the steps of tasks (`covey service timeline`) as OpenTelemetry spans, for a collector.

* `task_traces`: which traces a commit completes, and of which spans they consist. Pure.
* `exporter`: follows the store while this manager leads.
* `spans`: passes the spans to OpenTelemetry. It is imported only if `otlp-endpoint` is set, as it needs the extra `otel`.
"""
