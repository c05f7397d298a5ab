"""Answers the calls of one connection: BuildKit's services Control and LLBBridge.

For a build, buildx makes three calls at once, in any order:

    Control.Solve      says what is to become of the result, and lasts until LLBBridge.Return
    Control.Status     gets the progress
    LLBBridge.Solve    says what to build, and lasts until it is built

Only the last takes the manager's lock for builds. So a target can wait for others without holding them up.
"""

# shell: serves calls

import asyncio
from collections import defaultdict
from collections.abc import Awaitable, Callable
from contextlib import aclosing, suppress
from dataclasses import dataclass, field
from typing import Any

import grpc
from google.protobuf.message import Message

import covey.wire.status  # noqa: F401  it keeps grpc from logging that a caller has gone
from covey import limits
from covey.errors import Bug, CoveyError, FailedPrecondition, InvalidArgument
from covey.io import call_errors
from covey.io.architecture import architecture
from covey.io.waiting import within
from covey.version import VERSION
from gateway.v1 import buildkit_pb2 as pb

from ....callers import admit
from ..build_cache import CACHE_DESCRIPTION, CACHE_ID, MeasuredCache, measure_cache, prune_cache
from ..local_request import LocalRequest
from .options import image_definition, image_names, only_dockerfiles
from .progress import BuildProgress, timestamp
from .sessions import SESSION_KEY, BuildSessions, relay
from .solve import BuildkitSolve

_BUILD_KEY = "buildkit-controlapi-buildid"
_VERSION = pb.Version(package="covey", version=f"v{VERSION}")
# With a label for containerd's snapshotter, clients would ask for attestations and several platforms.
_LABELS = {
    "org.mobyproject.buildkit.worker.moby.host-gateway-ip": "127.0.0.1"
}  # steps are in the host's network
_OF_FRONTENDS = (
    "solve.base return returnmap proto.refarray reference.output frontend.inputs frontend.caps gateway.evaluate "
    "gateway.solve.evaluate"
)
_OF_SOLVER = "exporter.multiple"

_CallHandler = Callable[[Any, Any], Awaitable[Message | None]]


@dataclass(slots=True)
class _OpenBuild:
    """What the calls of one build share."""

    order: pb.Order = field(default_factory=pb.Order)
    is_ordered: asyncio.Event = field(default_factory=asyncio.Event)
    progress: BuildProgress = field(default_factory=BuildProgress)
    image_id: str = ""
    error: str = ""
    is_returned: asyncio.Event = field(default_factory=asyncio.Event)


class BuildkitControl:
    """The calls of the client that has sent `request`. They end with its connection."""

    def __init__(self, request: LocalRequest, sessions: BuildSessions) -> None:
        self._request, self._sessions = request, sessions
        self._builds = defaultdict[str, _OpenBuild](_OpenBuild)
        platform = pb.Worker.Platform(architecture=architecture(), os="linux")
        self._worker = pb.Worker(id="covey", labels=_LABELS, platforms=[platform], version=_VERSION)

    def handlers(self) -> list[Any]:
        """Return the services for a server of grpcio."""
        one, many = grpc.unary_unary_rpc_method_handler, grpc.unary_stream_rpc_method_handler
        control = {
            "Info": _constant(pb.Info(version=_VERSION)),
            "ListWorkers": _constant(pb.Workers(workers=[self._worker])),
            "Solve": self._method(one, pb.Order, self._order),
            "Status": self._method(many, pb.Name, self._status),
            "Session": self._method(grpc.stream_stream_rpc_method_handler, pb.Data, self._session),
            "DiskUsage": self._method(one, pb.CacheChoice, self._disk_usage),
            "Prune": self._method(many, pb.CacheChoice, self._prune),
            "ListenBuildHistory": many(_refuse_history),
        }
        of_frontends, of_solver = (
            [pb.Capabilities.Capability(id=id, enabled=True) for id in each.split()]
            for each in (_OF_FRONTENDS, _OF_SOLVER)
        )
        bridge = {
            "Ping": _constant(
                pb.Capabilities(of_frontends=of_frontends, of_solver=of_solver, workers=[self._worker])
            ),
            "Solve": self._method(one, pb.Recipe, self._build),
            "Evaluate": _constant(pb.Empty()),  # a result is built already
            "Return": self._method(one, pb.Returned, self._return),
        }
        return [
            grpc.method_handlers_generic_handler("moby.buildkit.v1.Control", control),
            grpc.method_handlers_generic_handler("moby.buildkit.v1.frontend.LLBBridge", bridge),
        ]

    def _method(self, shape: Callable[..., Any], kind: type[Message], handler: _CallHandler) -> Any:
        async def answer(asked: Any, context: Any) -> Message | None:
            try:
                await admit(self._request.host, self._request.http.transport)  # it may be revoked by now
                with suppress(grpc.aio.InternalError):  # a write to a client that has gone
                    return await handler(asked, context)
                return None
            except Exception as error:  # noqa: BLE001
                text = str(error)
                if isinstance(error, Bug) or not isinstance(error, CoveyError):
                    call_errors.report("a call of buildx", error)
                    text = f"{call_errors.INTERNAL_ERROR}; see the log of coveyd"
            # Clients print other codes before the message, or retry.
            await context.abort(grpc.StatusCode.UNKNOWN, text[: limits.status_message_chars_max])
            return None

        return shape(answer, kind.FromString, _serialize)

    async def _order(self, order: pb.Order, _context: Any) -> pb.Exported:
        build = self._builds[order.id]
        try:
            if order.frontend or order.definition.operations:
                raise only_dockerfiles()
            build.order = order
            build.is_ordered.set()
            await build.is_returned.wait()
        finally:
            build.progress.close()
        if build.error:
            raise FailedPrecondition(build.error)
        keys = ("containerimage.digest", "containerimage.config.digest") if build.image_id else ()
        facts: dict[str, str] = dict.fromkeys(keys, f"sha256:{build.image_id}")
        if names := image_names(order):  # scripts read them from --metadata-file
            facts["image.name"] = ",".join(names)
        return pb.Exported(facts=facts)

    async def _status(self, id: pb.Name, context: Any) -> None:
        async with aclosing(self._builds[id.name].progress.messages()) as messages:
            async for each in messages:
                await context.write(each)

    async def _build(self, recipe: pb.Recipe, context: Any) -> pb.Built:
        build = self._builds[_metadata(context, _BUILD_KEY)]
        if not await within(limits.build_session_wait_s, build.is_ordered.wait()):
            raise InvalidArgument("the client has not ordered this build; use Docker's buildx")
        solve = BuildkitSolve(self._request, self._sessions, build.order, build.progress)
        try:
            build.image_id = await solve.build(recipe)
        except CoveyError:
            build.progress.end(has_failed=True)
            raise
        reference = pb.Built.Reference(id=build.image_id, definition=image_definition(build.image_id))
        return pb.Built(result=pb.Built.Result(reference=reference))

    async def _return(self, returned: pb.Returned, context: Any) -> pb.Empty:
        build = self._builds[_metadata(context, _BUILD_KEY)]
        if returned.HasField("error"):
            build.error = returned.error.message or "the client has given up the build"
        build.is_returned.set()
        return pb.Empty()

    async def _session(self, _requests: Any, context: Any) -> None:
        async def read() -> bytes:
            message = await context.read()
            return message.data if isinstance(message, pb.Data) else b""

        async with self._sessions.opened(self._request, _metadata(context, SESSION_KEY)) as ends:
            await relay(read, lambda piece: context.write(pb.Data(data=piece)), *ends)

    async def _disk_usage(self, choice: pb.CacheChoice, _context: Any) -> pb.CacheRecords:
        _check_filters(choice)
        cache = await measure_cache(self._request)
        return pb.CacheRecords(records=[_record(cache, in_use=cache.is_in_use())] if cache else [])

    async def _prune(self, choice: pb.CacheChoice, context: Any) -> None:
        _check_filters(choice)
        kept = max(choice.reserved_bytes, choice.used_bytes_max)
        if cache := await prune_cache(self._request, choice.unused_ns, kept, choice.free_bytes_min):
            await context.write(_record(cache, in_use=False))


def _constant(response: Message) -> Any:
    async def answer(_request: object, _context: object) -> Message:
        return response

    return grpc.unary_unary_rpc_method_handler(answer, pb.Empty.FromString, _serialize)


async def _refuse_history(_request: object, context: Any) -> None:
    """Before a build, buildx makes this call to find out if there is a history."""
    await context.abort(
        grpc.StatusCode.UNIMPLEMENTED,
        "a history of builds is not supported by Covey; the log of coveyd has an audit line for each build",
    )


def _serialize(message: Message) -> bytes:
    return message.SerializeToString()


def _metadata(context: Any, key: str) -> str:
    return next((str(value) for name, value in context.invocation_metadata() if name == key), "")


def _check_filters(choice: pb.CacheChoice) -> None:
    if wanted := ",".join(filter(None, choice.filters)):
        raise InvalidArgument(f"the filter {wanted} is not supported: the cache is one record; use until=24h")


def _record(cache: MeasuredCache, *, in_use: bool) -> pb.CacheRecord:
    used = timestamp(cache.used_ns)
    return pb.CacheRecord(
        id=CACHE_ID,
        in_use=in_use,
        size_bytes=cache.size_bytes,
        created=used,
        last_used=used,
        usage_count=1,
        description=CACHE_DESCRIPTION,
        type="regular",
    )
