"""The traces of tasks: when one is complete, and what a collector gets."""

import sys

import pytest
from msgspec.structs import replace
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter

from covey.model.objects import Cluster, Endpoint, Meta, Object, Revision, Task, TaskStatus, Timeline
from covey.model.specs import ContainerSpec, ServiceSpec, TaskSpec
from covey.model.states import EndpointState, TaskState
from manager.metrics.tracing.exporter import open_traces
from manager.metrics.tracing.spans import SpanWriter
from manager.metrics.tracing.task_traces import Trace, traces_of
from manager.store.draft import Draft
from manager.store.tables import Tables
from manager.store.transaction import Change, Commit

S = TaskState
CREATED_NS = 1_000_000_000
REVISION = Revision(
    id="r",
    number=2,
    author="root on m1",
    spec=ServiceSpec("web", task=TaskSpec(ContainerSpec(image="web:2"))),
)
STARTED = Timeline({"planned": 0, "sent": 30, "image": 830, "started": 900})
RUNNING = Task(
    id="t",
    meta=Meta(1, CREATED_NS, CREATED_NS),
    revision_id="r",
    slot=3,
    node_id="n",
    status=TaskStatus(state=S.RUNNING),
    timeline=STARTED,
)
ACTIVE = Endpoint(id="e", meta=Meta(2, 0, CREATED_NS + 950_000_000), task_id="t", state=EndpointState.ACTIVE)


def _traces(*changes: tuple[Object, Object], view: tuple[Object, ...] = ()) -> list[Trace]:
    draft = Draft(Tables())
    for each in (Cluster(id="c", feature_level=2), REVISION, *view, *(after for _, after in changes)):
        draft.put(each)
    commit = Commit(1, 0, tuple(Change(type(after), before, after) for before, after in changes))
    return list(traces_of(draft, commit))


def _with_state(state: TaskState, **reached: int) -> Task:
    status = TaskStatus(state=state, err="no such image" if state is S.REJECTED else "")
    return replace(RUNNING, status=status, timeline=Timeline(reached) if reached else STARTED)


def test_a_start_is_complete_once_the_task_gets_connections() -> None:
    starting = _with_state(S.STARTING)
    joining = replace(ACTIVE, state=EndpointState.JOINING)
    assert not _traces((starting, RUNNING), view=(joining,))
    (trace,) = _traces((joining, ACTIVE), view=(RUNNING,))
    assert (trace.name, trace.steps[-1].stage, trace.steps[-1].end_ms) == ("start web.3", "balanced", 950)
    (without_network,) = _traces((starting, RUNNING))
    assert without_network.steps[-1].stage == "started"


def test_a_stop_is_complete_once_the_task_has_ended() -> None:
    stopped = _with_state(S.SHUTDOWN, **STARTED.reached_ms, stopping=9_000, drained=9_400, stopped=9_500)
    (trace,) = _traces((RUNNING, stopped))
    assert (trace.name, [step.stage.value for step in trace.steps]) == (
        "stop web.3",
        ["stopping", "drained", "stopped"],
    )


def test_a_collector_gets_a_span_for_each_step_below_one_for_the_whole() -> None:
    rejected = _with_state(S.REJECTED, planned=0, sent=30, stopped=430)
    (trace,) = _traces((_with_state(S.PREPARING), rejected))
    collector = InMemorySpanExporter()
    SpanWriter(SimpleSpanProcessor(collector)).write(trace)
    *steps, whole = collector.get_finished_spans()
    assert [(span.name, span.start_time, span.end_time) for span in steps] == [
        ("planned", CREATED_NS, CREATED_NS),
        ("sent", CREATED_NS, CREATED_NS + 30_000_000),
        ("image", CREATED_NS + 30_000_000, CREATED_NS + 430_000_000),
    ]
    assert whole.context is not None
    assert {span.parent.span_id for span in steps if span.parent is not None} == {whole.context.span_id}
    assert (whole.name, whole.parent, whole.end_time) == ("start web.3", None, CREATED_NS + 430_000_000)
    assert whole.attributes is not None
    assert (whole.attributes["covey.author"], whole.attributes["covey.image"]) == ("root on m1", "web:2")
    assert steps[-1].status.description == whole.status.description == "no such image"


def test_nothing_is_sent_without_an_endpoint() -> None:
    assert open_traces("") is None


def test_a_missing_package_is_named_and_stops_nothing(
    monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    monkeypatch.setitem(sys.modules, "manager.metrics.tracing.spans", None)
    assert open_traces("http://192.0.2.7:4318/v1/traces") is None
    assert "pip install opentelemetry-exporter-otlp-proto-http" in caplog.text
