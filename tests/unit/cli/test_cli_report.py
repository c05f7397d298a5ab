"""A report of a problem says what is wrong, contains no secrets, and is written whole or not at all."""

import errno
import io
import json
import tarfile
from pathlib import Path

import pytest

from cli.commands.system import report
from cli.show.report import ReportFacts, services_json, summary_text
from covey.client.host import Host
from covey.client.views import AuditedNode, ClusterAudit, ClusterDescription, ClusterStatus, ServiceDetail
from covey.errors import FailedPrecondition
from covey.model.diagnosis.host_files import HostFile
from covey.model.objects import Node, NodeDescription, NodeStatus, Revision, Service, Task, TaskStatus
from covey.model.specs import (
    ContainerSpec,
    HealthCheck,
    LogConfig,
    Mount,
    RegistryAuth,
    ServiceSpec,
    TaskSpec,
)
from covey.model.states import NodeState, TaskState

S = 1_000_000_000
NOW_NS = 1_800_000_000 * S
HOST = Host(Path("/nowhere/covey.sock"))


def failed(id: str, node: str, seconds_ago: int) -> Task:
    status = TaskStatus(state=TaskState.REJECTED, err="no such image", at_ns=NOW_NS - seconds_ago * S)
    return Task(id=id, service_id="s", node_id=node, status=status)


def test_the_summary_names_each_reason_once() -> None:
    nodes = [
        Node(id="n1", description=NodeDescription(hostname="w1"), status=NodeStatus(NodeState.READY)),
        Node(
            id="n2",
            description=NodeDescription(hostname="w2"),
            status=NodeStatus(NodeState.DOWN, "heartbeat failure"),
        ),
    ]
    log = "2026-01-01T00:00:00.000Z agent   INFO    a: fine\n2026-01-01T00:00:01.000Z agent   ERROR   a: disk full\n"
    audit = ClusterAudit((AuditedNode("n1", "w1"), AuditedNode("n2", "w2", unanswered="it is down")))
    text = summary_text(
        ReportFacts(
            now_ns=NOW_NS,
            version="1",
            status=ClusterStatus(has_quorum=True),
            nodes=nodes,
            services=[
                ServiceDetail(Service(id="s", name="web"), running=0, desired=2),
                ServiceDetail(Service(id="ok", name="fine"), running=1, desired=1),
            ],
            tasks={"s": [failed("a", "n1", 90), failed("b", "n1", 60), failed("old", "n1", 5_000)]},
            description=ClusterDescription(audit, {"n1": (HostFile("agent.log", log),)}),
        )
    )
    assert "It covers 1 of 2 nodes." in text
    assert "- Node w2 is down: heartbeat failure\n" in text
    assert "- Service web: 0 of 2 tasks are running, 2 of its tasks failed within the last hour\n" in text
    assert text.count("no such image") == 1
    assert "fine" not in text
    assert "w1: 2026-01-01T00:00:01.000Z agent   ERROR   a: disk full" in text


def test_settings_of_services_are_shown_without_what_may_be_secret() -> None:
    container = ContainerSpec(
        image="web:1",
        command=("run", "--key=hunter2"),
        args=("hunter2",),
        env=("KEY=hunter2",),
        labels={"name": "hunter2"},
        mounts=(Mount(source="data", target="/data", volume_options={"o": "password=hunter2"}),),
        registry_auth=RegistryAuth("anna", "hunter2"),
        health=HealthCheck(test=("CMD", "hunter2")),
        log=LogConfig("json-file", {"name": "hunter2"}),
    )
    spec = ServiceSpec(name="web", labels={"kind": "hunter2"}, task=TaskSpec(container))
    text = services_json([ServiceDetail(Service(name="web"), Revision(spec=spec))])
    assert "hunter2" not in text
    shown = json.loads(text)[0]["revision"]["spec"]["task"]["container"]
    assert shown["image"] == "web:1"
    assert shown["env"] == ["KEY=<removed>"]
    assert shown["mounts"][0]["target"] == "/data"


def test_a_report_never_replaces_a_file_and_is_never_half_written(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    file = tmp_path / "report.tar.gz"
    contents = {"summary.txt": "Everything is fine.\n"}
    monkeypatch.setattr(report, "gather", lambda _host: (contents, ["w2: it is down"]))

    def write() -> None:
        assert report.report.callback is not None
        with report.click.Context(report.report, obj=HOST):
            report.report.callback(file)

    write()
    assert file.stat().st_mode & 0o777 == 0o600
    with tarfile.open(fileobj=io.BytesIO(file.read_bytes())) as archive:
        assert archive.getnames() == ["covey-report/summary.txt"]
    with pytest.raises(FailedPrecondition, match="exists; choose another name"):
        write()
    file.unlink()

    def full(*_: object) -> None:
        raise OSError(errno.ENOSPC, "No space left on device")

    monkeypatch.setattr(report, "_write_archive", full)
    with pytest.raises(FailedPrecondition, match="No space left on device"):
        write()
    assert list(tmp_path.iterdir()) == []
