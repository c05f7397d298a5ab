"""Serves Docker's API on unix sockets, and by TCP with TLS."""

# shell: serves requests

import asyncio
import logging
import re
import socket
import ssl
import time
from dataclasses import replace
from functools import partial

from aiohttp import web
from aiohttp.http import HttpProcessingError

from covey import docker_json, limits
from covey.client.host import Host
from covey.client.risk_codes import accepting
from covey.client.views import ClusterStatus
from covey.errors import Bug, CoveyError, Unavailable
from covey.io import call_errors
from covey.model.nodes.node_config import NodeConfig
from covey.model.objects import Node
from covey.model.risks import ACCEPT_RISK_HEADER
from covey.v1.containers_pb2 import ListContainers
from covey.wire.authorization import authorize_docker
from covey.wire.method import Role
from covey.wire.viewer_shares import ViewerShares

from ..callers import admit, find_caller
from ..follower import Follower
from ..http_server import HttpServer
from ..kept_connection import HostConnections, KeptConnection
from . import autolock, local, membership
from .changes import UNCONFIRMED, ChangeRequest, find_handler
from .connection import DockerConnection
from .docker_request import DockerRequest, HostFacts
from .errors import http_status, message
from .http_answers import HEADERS, change_answer, json_answer, read_body, stream_answer
from .local.buildkit import BuildkitUpgrades
from .local.hijack import Hijacked, HijackedStream
from .log_frames import LogFormat
from .read_only import check_read_only, json_for_viewer
from .reading import answer, find_config, find_logs
from .refusals import check_served, judged_as
from .registries import Registries, loaded_image
from .streams import events, log_lines
from .versions import split_version

GATEWAY_STOP_S = 1.0  # for the answers that are being sent

log = logging.getLogger(__name__)


class DockerServer:
    """Answers Docker's clients from what `follower` knows. `facts` are about this host; builds need its `config`."""

    def __init__(
        self,
        host: Host,
        manager: KeptConnection,
        follower: Follower,
        facts: HostFacts,
        registries: Registries,
        config: NodeConfig | None = None,
    ) -> None:
        self._config = config
        self._host = host
        self._manager = manager
        self._connections = HostConnections(manager)
        self._follower = follower
        self._facts = facts
        self._registries = registries
        self._viewers = ViewerShares(limits.node_calls_max, "at this node's gateway")
        self._buildkit = BuildkitUpgrades()
        self._runners: list[web.ServerRunner] = []

    async def start(
        self, listening: socket.socket, *, read_only: bool = False, tls: ssl.SSLContext | None = None
    ) -> web.ServerRunner:
        """Accept connections. With `read_only`, requests that change something are refused."""
        longest = limits.gateway_query_bytes_max
        served = HttpServer(
            partial(self._handle, read_only=read_only),
            DockerConnection,
            tls=tls,
            max_line_size=longest,
            max_field_size=longest,  # credentials for registries can be long
        )
        runner = web.ServerRunner(served, shutdown_timeout=GATEWAY_STOP_S)
        self._runners.append(runner)
        await runner.setup()
        await web.SockSite(runner, listening).start()
        return runner

    async def stop(self) -> None:
        """Close all sockets and connections."""
        await asyncio.gather(*(runner.cleanup() for runner in self._runners))
        await self._connections.close()

    async def _handle(self, request: web.BaseRequest, *, read_only: bool) -> web.StreamResponse:
        """Serve a request. An error ends only this request."""
        try:
            return await self._route(request, read_only=read_only)
        except (ConnectionError, HttpProcessingError, web.RequestPayloadError):
            raise  # the client is gone, or its body is not valid HTTP: aiohttp ends the request
        except Exception as error:  # noqa: BLE001
            return _failure(request, error)

    async def _route(self, request: web.BaseRequest, *, read_only: bool) -> web.StreamResponse:
        path = split_version(request.path)[1]
        if path == "/networks/":  # the only list that Docker also has with a slash
            path = "/networks"
        if read_only:
            check_read_only(*judged_as(request.method, path))
        host, caller = await admit(self._host, request.transport)
        authorize_docker(caller, *judged_as(request.method, path))
        viewer = caller.serial if caller.role is Role.VIEWER else "the read-only socket" if read_only else ""
        with self._viewers.take(viewer):
            response = await self._answer(request, path, host, viewer)
        if viewer and isinstance(response, web.Response) and isinstance(response.body, bytes):
            response.body = json_for_viewer(response.body)
        return response

    async def _answer(
        self, request: web.BaseRequest, path: str, host: Host, viewer: str
    ) -> web.StreamResponse:
        if host.caller is not None:
            membership.check_from_afar(request.method, path)
        response = await self._handle_anywhere(request, path)
        if response is not None:
            return response
        check_served(request.method, path)
        if request.method == "POST" and path in BuildkitUpgrades.PATHS:
            return await self._buildkit.serve(self._local(request, host), path)
        if route := local.find_route(request.method, path):
            return await route[0](self._local(request, host, route[1], viewer))
        problem = await self._why_no_manager()
        if request.method == "GET" and path == "/events":
            found = events(host, self._follower, request.query, manages=not problem)
            return await stream_answer(request, "application/json", found)
        if problem:
            return await self._without_manager(request, path, problem)
        if request.method not in ("GET", "HEAD"):
            return await self._change(request, path, host)
        if (request.method, path) == ("GET", "/swarm/unlockkey"):
            return await autolock.send_unlock_key(request, await self._with_user(request, host))
        asked = await self._read(request)
        if path.endswith("/logs"):
            return await self._logs(request, host, *find_logs(path, asked))
        if path == "/swarm":
            tokens = await membership.join_tokens(await self._with_user(request, host))
            return json_answer(200, docker_json.swarm(asked.cluster, tokens))
        if config := find_config(path, asked):
            return json_answer(200, docker_json.config(config, await self._follower.config_data(config)))
        return json_answer(200, answer(path, asked))

    def _local(
        self, request: web.BaseRequest, host: Host, wanted: tuple[str, ...] = (), viewer: str = ""
    ) -> local.LocalRequest:
        return local.LocalRequest(
            request, host, self._follower, self._connections, wanted, viewer, self._config
        )

    async def _why_no_manager(self) -> str:
        return "" if self._manager.is_connected else await membership.why_no_manager(self._host)

    async def _handle_anywhere(self, request: web.BaseRequest, path: str) -> web.Response | None:
        """Serve what concerns this host, in a cluster or not. Return None for the rest, which needs a manager."""
        if path == "/_ping":
            headers = {**HEADERS, **await membership.swarm_header(self._host, self._connections)}
            return web.Response(body=b"OK", headers=headers, content_type="text/plain")
        if path == "/version":
            host = Node(description=self._facts.about)
            return json_answer(200, docker_json.version(host, self._facts.kernel))
        if path == "/info":
            return json_answer(200, await self._info(request))
        if request.method == "POST" and path in membership.PATHS:
            named = await self._with_user(request, self._host)
            return change_answer(
                await membership.change(named, path, request.query, await read_body(request))
            )
        if (request.method, path) == ("POST", "/auth"):
            return json_answer(200, await self._registries.log_in(await read_body(request)))
        if image := re.fullmatch("/distribution/(.+)/json", path):
            auth = request.headers.get("X-Registry-Auth", "")
            return json_answer(
                200, await self._registries.inspect(image[1], auth, await loaded_image(self._host, image[1]))
            )
        return None

    async def _without_manager(self, request: web.BaseRequest, path: str, problem: str) -> web.StreamResponse:
        """Answer what concerns the networks and plugins of this host. `problem` is why there is no manager."""
        if request.method not in ("GET", "HEAD") or not path.startswith(("/networks", "/plugins")):
            raise Unavailable(problem)
        tables = local.tables_of(await self._local(request, self._host).list_containers())
        asked = DockerRequest(tables, ClusterStatus(), self._facts, request.query, time.time_ns())
        return json_answer(200, answer(path, asked))

    async def _info(self, request: web.BaseRequest) -> docker_json.DockerInfo:
        """Describe this host, with its containers. If its agent does not answer, the managers' counts are used."""
        info = await self._info_of_cluster(request)
        here = self._local(request, self._host)
        try:
            containers = await here.list_containers(asked=ListContainers(states_only=True), waits=False)
        except Unavailable:
            return info
        return await local.with_images(local.with_containers(info, containers), here)

    async def _info_of_cluster(self, request: web.BaseRequest) -> docker_json.DockerInfo:
        """Answer from the read model or, where no manager answers, from what this host knows itself."""
        problem = ""
        if not await self._why_no_manager():
            try:
                found = answer("/info", await self._read(request))
                assert isinstance(found, docker_json.DockerInfo)
                return found
            except Unavailable as error:
                problem = str(error)
        return await membership.info(self._host, self._facts, time.time_ns(), problem)

    async def _read(self, request: web.BaseRequest) -> DockerRequest:
        tables, status = await self._follower.read()
        return DockerRequest(tables, status, self._facts, request.query, time.time_ns())

    async def _with_user(self, request: web.BaseRequest, host: Host, *, confirm: bool = False) -> Host:
        """Return a host whose calls name the client, for the history of services and for audit lines.

        With `confirm`, the read model is first brought up to date if the name depends on that.
        """
        caller = await asyncio.to_thread(find_caller, request.transport)
        if confirm and caller.is_unknown_task(self._follower.tables):
            await self._follower.read()
        return replace(host, user=caller.user(self._follower.tables))

    async def _change(self, request: web.BaseRequest, path: str, host: Host) -> web.Response:
        handler, wanted = find_handler(request.method, path)
        body = await read_body(request)
        read_again = partial(self._read, request)
        if unconfirmed := handler in UNCONFIRMED:
            tables = self._follower.tables
            read = DockerRequest(tables, ClusterStatus(), self._facts, request.query, time.time_ns())
        else:
            read = await read_again()
        async with self._manager.connect(
            await self._with_user(request, host, confirm=unconfirmed)
        ) as cluster:
            client = accepting(cluster, request.headers.get(ACCEPT_RISK_HEADER, ""))
            change = handler(ChangeRequest(read, read_again, client, body, request.headers), wanted)
            done = await (self._follower.unless_silent(change) if unconfirmed else change)
        return change_answer(done)

    async def _logs(
        self, request: web.BaseRequest, host: Host, form: LogFormat, task_id: str
    ) -> web.StreamResponse:
        kind = "multiplexed" if form.frames else "raw"
        lines = log_lines(host, request.query, form, task_id)
        return await stream_answer(request, f"application/vnd.docker.{kind}-stream", lines)


def _failure(request: web.BaseRequest, error: Exception) -> web.StreamResponse:
    """Answer with an error. If the response has begun, close the connection: that is the only way to tell the client."""
    if isinstance(error, Bug) or not isinstance(error, CoveyError):
        call_errors.report(f"{request.method} {request.path}", error)
    transport = request.transport
    if transport is not None and (
        request.writer.output_size or isinstance(transport.get_protocol(), HijackedStream)
    ):
        return Hijacked()  # which sends nothing more
    if isinstance(error, CoveyError):
        return json_answer(http_status(error), {"message": message(error)})
    return json_answer(500, {"message": f"{call_errors.INTERNAL_ERROR}; see the log of coveyd"})
