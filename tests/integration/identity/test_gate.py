"""What the gate does besides letting callers in: audit lines, and the shares of viewers. On a real socket."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, aclosing, asynccontextmanager
from pathlib import Path

import pytest

from agent.calls.call_server import CallServer
from covey import limits
from covey.errors import InvalidArgument, ResourceExhausted
from covey.model.objects import ClientCertificate
from covey.model.states import ClientRole
from covey.v1 import control_pb2 as pb
from covey.v1 import node_calls_pb2 as calls
from covey.wire.audit_lines import AuditLine
from covey.wire.channel import connect_unix
from covey.wire.gate import Gate
from covey.wire.metadata import Metadata, operator_metadata
from covey.wire.method import BoundMethod, Caller, Role, Unary
from covey.wire.server import serve_unix
from covey.wire.services import ControlService, NodeAgentService, NodeCallsService, all_methods
from tests.support.waiting import wait_until_async

MARK = "hunter2"
ROOT = Caller(Role.LOCAL)


def find_operator(serial):
    role = ClientRole.VIEWER if serial.startswith("v") else ClientRole.OPERATOR
    return ClientCertificate(name=f"cert-{serial}", serial=serial, role=role)


@asynccontextmanager
async def served(path: Path, **handlers) -> AsyncIterator:
    """Yield a function that returns a channel for a certificate's serial number. Other methods answer with nothing."""

    def binding(method):
        async def answer(request, caller):
            return method.response()

        async def stream(request, caller):
            yield method.response()
            await asyncio.Event().wait()

        return BoundMethod(method, handlers.get(method.name, answer if isinstance(method, Unary) else stream))

    methods = [each for each in all_methods() if each.service == ControlService.name]
    gate = Gate({"s1": "web"}.get)
    server = await serve_unix(path / "s", [binding(each) for each in methods], find_operator, gate)
    try:
        async with connect_unix(path / "s") as channel:
            yield lambda serial: channel.with_metadata(Metadata(operator_metadata(serial, "10.0.0.5")))
    finally:
        await server.stop(0)


def lines(caplog):
    return [each.getMessage() for each in caplog.records if each.name == "covey.wire.audit_lines"]


def fill(message, depth=0):
    """Put the mark into every text of a message."""
    for field in message.DESCRIPTOR.fields:
        if field.message_type is not None:
            if depth < 3 and not field.is_repeated:
                fill(getattr(message, field.name), depth + 1)
        elif field.type in (field.TYPE_STRING, field.TYPE_BYTES):
            value = MARK if field.type == field.TYPE_STRING else MARK.encode()
            getattr(message, field.name).append(value) if field.is_repeated else setattr(
                message, field.name, value
            )
    return message


def written(caplog, method, request, caller=ROOT):
    caplog.clear()
    with caplog.at_level("INFO"), AuditLine(method, caller, lambda _: "") as line:
        line.asked(request)
    return lines(caplog)


def test_a_line_says_who_from_where_what_and_how_it_ended(tmp_path, caplog) -> None:
    async def refuse(request, caller):
        raise InvalidArgument(f"{MARK} is no valid variable", field="env")

    async def story():
        async with served(tmp_path, CreateService=refuse) as channel:
            await channel("1").call(
                ControlService.remove_service, pb.RemoveServiceRequest(service_id="s1"), 10
            )
            await channel("1").call(ControlService.get_service, pb.GetServiceRequest(), 10)
            await channel("1").call(ControlService.deploy_stack, pb.DeployStackRequest(plan=True), 10)
            request = pb.CreateServiceRequest(spec={"name": "a: ok\nb"})
            with pytest.raises(InvalidArgument):
                await channel("2").call(ControlService.create_service, request, 10)
            async with aclosing(channel("1").stream(ControlService.backup, pb.BackupRequest())) as stream:
                await anext(stream)
            await wait_until_async("the end of the stream", lambda: len(lines(caplog)) == 4)

    with caplog.at_level("INFO"):
        asyncio.run(story())
    assert lines(caplog) == [
        "operator cert-1 at 10.0.0.5: RemoveService service_id=s1(web): ok",
        'operator cert-2 at 10.0.0.5: CreateService name="a: ok\\nb": refused (InvalidArgument in env)',
        "operator cert-1 at 10.0.0.5: Backup: begun",
        "operator cert-1 at 10.0.0.5: Backup: the client has disconnected",
    ]


def test_a_caller_that_hangs_up_with_the_result_has_not_failed(caplog) -> None:
    line = AuditLine(NodeCallsService.call_node, ROOT, lambda _: "")
    with caplog.at_level("INFO"):
        line.asked(calls.NodeCallRequest(restore_volume={"name": "data"}))
        line.answered(calls.NodeCallResponse(volumes={}))
        line.__exit__(GeneratorExit, GeneratorExit(), None)
    assert lines(caplog)[-1] == "root on this host: RestoreVolume name=data: ok"


def test_nodes_and_passed_on_calls_get_no_line(caplog) -> None:
    method, request = ControlService.remove_service, pb.RemoveServiceRequest()
    assert written(caplog, method, request)
    assert not written(caplog, method, request, Caller(Role.MANAGER, "m2"))
    assert not written(caplog, method, request, Caller(Role.OPERATOR, via="m2"))


def test_only_the_agents_socket_takes_the_name_of_the_caller_from_the_request(caplog) -> None:
    request = calls.NodeCallRequest(caller="alice", task_id="t1", exec={"argv": [MARK], "env": [MARK]})
    assert written(caplog, NodeAgentService.call, request)[0] == "alice: Exec task_id=t1: begun"
    assert written(caplog, NodeCallsService.call_node, request)[0].startswith("root on this host: Exec")
    assert not written(caplog, NodeAgentService.call, calls.NodeCallRequest(list_containers={}))


def test_lines_show_only_fields_that_name_something(caplog) -> None:
    """A new field with one of these names is shown too. If it may hold a value, give it another name."""
    requests = [(method, fill(method.request())) for method in all_methods()]
    for field in calls.NodeCallRequest.DESCRIPTOR.oneofs[0].fields:
        if field.message_type is not None:
            request = calls.NodeCallRequest(**{field.name: {}})
            fill(getattr(request, field.name))
            requests.append((NodeCallsService.call_node, request))
    words = [word for each in requests for line in written(caplog, *each) for word in line.split()]
    shown = {word.partition("=")[0] for word in words if f"={MARK}" in word}
    names = {
        "name",
        "names",
        "registry",
        "image",
        "reference",
        "references",
        "digest",
        "host",
        "address",
        "dns_address",
        "path",
        "service",
        "node",
        "secret",
        "route_deny",
        "route_rate_limit",
    }
    ids = {
        each for each in shown if each.endswith(("service_id", "task_id", "node_id", "network_id", "file_id"))
    }
    assert shown - ids == names | {"allow_from", "trusted_proxies", "dns_secret", "stack", "switch_id"}


def test_viewers_leave_streams_to_others(tmp_path, monkeypatch) -> None:
    monkeypatch.setattr(limits, "viewer_streams_total", 4)

    async def story():
        async with served(tmp_path) as channel, AsyncExitStack() as stack:

            async def follow(serial):
                stream = channel(serial).stream(ControlService.watch_changes, pb.WatchChangesRequest())
                await anext(await stack.enter_async_context(aclosing(stream)))

            await follow("v1"), await follow("v1")
            with pytest.raises(ResourceExhausted, match="this viewer has 2 requests in progress"):
                await follow("v1")
            await follow("v2")
            with pytest.raises(ResourceExhausted, match="the rest is kept for operators"):
                await follow("v3")
            for _ in range(5):
                await follow("1")
            await channel("v1").call(ControlService.get_service, pb.GetServiceRequest(), 10)

    asyncio.run(story())


def test_viewers_leave_calls_of_a_node_to_others_and_measure_in_turns(monkeypatch) -> None:
    monkeypatch.setattr(limits, "node_calls_max", 8)
    running = []

    async def operation(call):
        running.append(call.request.viewer)
        yield calls.NodeCallResponse()
        await asyncio.Event().wait()

    def call(server, viewer, kind="watch_containers"):
        async def requests():
            yield calls.NodeCallRequest(viewer=viewer, **{kind: {}})

        return server.answer(requests())

    async def story():
        server = CallServer()
        server.operations = {"watch_containers": operation, "read_disk_usage": operation}
        held = [call(server, viewer) for viewer in ("v1", "v1", "v1", "v1", "v2", "v2", "")]
        for each in held:
            await anext(each)
        for viewer in ("v1", "v3"):
            with pytest.raises(ResourceExhausted, match="viewer"):
                await anext(call(server, viewer))
        for each in held:
            await each.aclose()
        running.clear()
        first, second, operator = (call(server, viewer, "read_disk_usage") for viewer in ("v1", "v2", ""))
        await anext(first)
        waiting = asyncio.ensure_future(anext(second))
        await asyncio.ensure_future(anext(operator))
        assert running == ["v1", ""]
        await first.aclose()
        await waiting
        assert running == ["v1", "", "v2"]

    asyncio.run(story())


def test_a_line_has_the_first_members_of_enumerations_and_what_opens_the_cluster(caplog) -> None:
    for method, request, said in (
        (ControlService.create_file, pb.CreateFileRequest(spec={"name": "db"}), "kind=secret name=db"),
        (ControlService.get_join_token, pb.GetJoinTokenRequest(), "role=worker"),
        (
            ControlService.update_cluster,
            pb.UpdateClusterRequest(spec={"closed_ingress": False}),
            "closed_ingress=false",
        ),
    ):
        assert written(caplog, method, request) == [f"{ROOT}: {method.name} {said}: ok"]
