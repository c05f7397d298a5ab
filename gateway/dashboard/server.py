"""Serves the pages, and keeps open ones up to date.

A script asks for the address of its page again, as a WebSocket. It gets the whole page whenever that has changed,
and applies the difference. So a page needs no code of its own to be live. Server-sent events would each take one of
the six connections that a browser opens to a server; WebSockets do not count.
"""

# shell: serves browsers

import asyncio
import inspect
import os
import secrets
import signal
import time
from collections.abc import Awaitable, Callable, Mapping
from contextlib import aclosing
from functools import partial
from pathlib import Path
from urllib.parse import quote

from aiohttp import web

from covey.client import certificate_files
from covey.client.host import Host
from covey.errors import CoveyError, InvalidArgument, NotFound, PermissionDenied, Refused, Unavailable
from covey.identity.remote_certificates import read_operator
from covey.io.waiting import cancel_and_wait
from covey.model.states import ClientRole
from gateway.http_server import has_left

from . import access
from .confirmations import Confirmations
from .history_reader import HistoryReader
from .live_cluster import LiveCluster
from .node_readings import NodeReadings
from .page import FileRoute, Html, PageRoute, SeeOther, StreamRoute, Visit
from .pages.problems import cluster_name, troubles
from .pages.routes import ROUTES
from .rendering import render
from .usage_recorder import UsageRecorder

_ADDRESS = "127.0.0.1"
_MEMORY = web.RequestKey("memory", dict)
_FORM_BYTES_MAX = 64 * 1024
_SHUTDOWN_S = 0.1  # streams of events never end by themselves
_ERRORS: Mapping[type[CoveyError], tuple[int, str]] = {
    NotFound: (404, "Not found"),
    PermissionDenied: (403, "Not allowed"),
    InvalidArgument: (400, "Not valid"),
    Refused: (409, "Refused"),
    Unavailable: (503, "No answer"),
    CoveyError: (500, "Failed"),
}
_REVOKED = "Access was revoked, or has expired"

_Send = Callable[[str, object], Awaitable[None]]


async def serve(
    host: Host, port: int, *, read_only: bool, name: str, announce: Callable[[str], None]
) -> None:
    """Serve until SIGTERM, or until cancelled. The URL is announced once the cluster's state has come."""
    cluster = LiveCluster(host)
    site = _Site(cluster, secrets.token_urlsafe(24), read_only or _is_viewer(host), name)
    runner = web.AppRunner(
        site.application(), access_log=None, handler_cancellation=True, shutdown_timeout=_SHUTDOWN_S
    )
    await runner.setup()

    async def listen() -> None:
        await cluster.loaded.wait()
        try:
            await web.TCPSite(runner, _ADDRESS, port).start()
        except OSError as error:
            why = os.strerror(error.errno) if error.errno else error
            raise Refused(
                f"cannot listen on {_ADDRESS}, port {port}: {why}; choose another --port, or leave it out"
            ) from error
        stopped = asyncio.Event()
        asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, stopped.set)
        announce(f"http://{_ADDRESS}:{runner.addresses[0][1]}/{site.token}/")
        await stopped.wait()

    tasks = [asyncio.create_task(each) for each in (cluster.run(), listen(), site.forget_when_refused())]
    try:
        done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        done.pop().result()
    finally:
        await runner.cleanup()
        await site.close()
        for task in tasks:
            task.cancel()
        await asyncio.wait(tasks)


def _is_viewer(host: Host) -> bool:
    """Tell whether the manager would refuse all actions. It checks that itself; this only hides the buttons."""
    if host.remote is None or not host.remote.is_tcp:
        return False
    certificate = read_operator(certificate_files.load().certificate_pem)
    return certificate is not None and certificate.role is ClientRole.VIEWER


class _Site:
    def __init__(self, cluster: LiveCluster, token: str, read_only: bool, name: str) -> None:
        self._cluster = cluster
        self._name = name
        self._read_only = read_only
        self.token = token
        self._usage = UsageRecorder(cluster)
        self._readings = NodeReadings()
        self._history = HistoryReader[object]()
        self._confirmations = Confirmations[tuple[int, str | SeeOther]]()
        self._root = f"/{token}/"

    async def forget(self) -> None:
        """End all calls to nodes, and drop what they have sent."""
        await self._usage.stop()
        await self._readings.stop()
        await self._history.stop()

    async def close(self) -> None:
        await self._confirmations.stop()
        await self.forget()

    async def forget_when_refused(self) -> None:
        while True:
            await self._cluster.changed.next.wait()
            if self._cluster.refused:
                await self.forget()

    def application(self) -> web.Application:
        async def guard(
            request: web.Request, handler: Callable[[web.Request], Awaitable[web.StreamResponse]]
        ) -> web.StreamResponse:
            host, origin = request.headers.get("Host", ""), request.headers.get("Origin")
            if refusal := access.refusal(self.token, request.method, request.path, host, origin):
                return web.Response(status=403, text=f"Refused: {refusal}\n")
            try:
                return await handler(request)
            except ConnectionError as error:
                if not has_left(request, error):
                    raise
                return web.Response(status=499)  # nobody gets it

        async def add_headers(request: web.Request, response: web.StreamResponse) -> None:
            response.headers.update(access.HEADERS)
            response.headers["Cache-Control"] = (
                "no-cache" if isinstance(response, web.FileResponse) else "no-store"
            )

        app = web.Application(middlewares=[web.middleware(guard)], client_max_size=_FORM_BYTES_MAX)
        app.on_response_prepare.append(add_headers)
        app.router.add_static(f"{self._root}static", Path(__file__).parent / "static")
        for route in ROUTES:
            if isinstance(route, StreamRoute):
                app.router.add_route("GET", self._root + route.path, partial(self._stream, route))
            elif isinstance(route, FileRoute):
                app.router.add_route("GET", self._root + route.path, partial(self._download, route))
            else:
                app.router.add_route(route.method, self._root + route.path, partial(self._page, route))
        without_slash = PageRoute("", lambda visit: SeeOther(""))
        app.router.add_route("GET", self._root.rstrip("/"), partial(self._page, without_slash))
        app.router.add_route("GET", self._root + "{rest:.*}", partial(self._page, PageRoute("", _no_page)))
        return app

    def _visit(self, request: web.Request, form: Mapping[str, str]) -> Visit:
        cluster = self._cluster
        return Visit(
            *(cluster.tables, cluster.status, cluster.client, time.time_ns(), self._read_only),
            usage=self._usage,
            readings=self._readings,
            history=self._history,
            path=[part for part in request.url.parts[2:] if part],
            match=request.match_info,
            query=request.query,
            form=form,
            memory=request.setdefault(_MEMORY, {}),
        )

    async def _page(self, route: PageRoute, request: web.Request) -> web.StreamResponse:
        if request.method == "GET" and web.WebSocketResponse().can_prepare(request):
            return await _send_events(request, partial(self._keep_live, route, request))
        form = {name: value for name, value in (await request.post()).items() if isinstance(value, str)}
        make = partial(self._answer, route, self._visit(request, form))
        is_confirmation = request.method == "POST" and "ticket" in form
        key = request.path, frozenset(form.items())
        status, answer = await (self._confirmations.once(key, make) if is_confirmation else make())
        if isinstance(answer, SeeOther):
            return web.Response(status=303, headers={"Location": self._root + answer.to.removeprefix("./")})
        return web.Response(status=status, text=answer, content_type="text/html")

    async def _answer(self, route: PageRoute, visit: Visit) -> tuple[int, str | SeeOther]:
        """Return the HTTP status and the page."""
        status = 200
        try:
            self._check_access()
            if visit.read_only and (route.acts or route.method != "GET"):
                raise PermissionDenied(
                    "this dashboard is read-only: it runs with --read-only, or with the certificate of a viewer"
                )
            made = route.handler(visit)
            page = await made if inspect.isawaitable(made) else made
            self._check_access()  # the page may have waited
        except CoveyError as error:
            status, title = next(found for kind, found in _ERRORS.items() if isinstance(error, kind))
            page = Html("error.html", title=_REVOKED if self._cluster.refused else title, message=str(error))
        if isinstance(page, SeeOther):
            return status, page
        frame = {"visit": visit, "root": self._root, "live": route.method == "GET", **self._connection()}
        about = {"cluster_name": self._name or cluster_name(visit), "troubles": troubles(visit)}
        return status, render(page.template, **frame, **about, **page.values)

    def _check_access(self) -> None:
        if self._cluster.refused:
            raise PermissionDenied(self._cluster.lost)

    def _connection(self) -> dict[str, object]:
        cluster = self._cluster
        return {
            "lost": cluster.lost,
            "refused": _REVOKED if cluster.refused else "",
            "lost_for_s": (time.time_ns() - cluster.heard_ns) / 1e9,
            "has_quorum": cluster.status.has_quorum,
        }

    async def _keep_live(self, route: PageRoute, request: web.Request, send: _Send) -> None:
        """A page may wait for a manager for seconds, so the state of the connection is sent apart from it."""

        async def connection() -> str:
            return render("connection.html", **self._connection())

        async def page() -> str:
            status, answer = await self._answer(route, self._visit(request, {}))
            return "" if status == 503 or isinstance(answer, SeeOther) else answer  # the last one stays

        async with asyncio.TaskGroup() as group:
            group.create_task(self._send_changes(send, "connection", connection, 0.1))
            if route.rest_s is not None:
                group.create_task(self._send_changes(send, "page", page, route.rest_s))

    async def _send_changes(
        self, send: _Send, name: str, make: Callable[[], Awaitable[str]], rest_s: float
    ) -> None:
        """Send a text whenever it has changed. One that takes long to make gets half of the time at most."""
        sent = ""
        while True:
            changed, began_s = self._cluster.changed.next, time.monotonic()
            text = await make()
            took_s = time.monotonic() - began_s
            if text and text != sent:
                await send(name, sent := text)
            await asyncio.sleep(max(rest_s, took_s))
            await changed.wait()

    async def _stream(self, route: StreamRoute, request: web.Request) -> web.StreamResponse:
        async def produce(send: _Send) -> None:
            try:
                self._check_access()
                async with aclosing(route.handler(self._visit(request, {}))) as events:
                    async for name, data in events:
                        await send(name, data)
            except CoveyError as error:
                await send("end", str(error))
            else:
                await send("end", "")

        return await _send_events(request, produce)

    async def _download(self, route: FileRoute, request: web.Request) -> web.StreamResponse:
        response = web.StreamResponse(headers={"Content-Type": "text/plain; charset=utf-8"})
        try:
            self._check_access()
            name, parts = route.handler(self._visit(request, {}))
            response.headers["Content-Disposition"] = f"attachment; filename*=UTF-8''{quote(name, safe='')}"
            async with aclosing(parts):
                async for part in parts:
                    await response.prepare(request)
                    await response.write(part.encode())
        except CoveyError as error:
            if not response.prepared:
                return await self._page(PageRoute("", partial(_fail, error)), request)
            if request.transport is not None:
                request.transport.close()  # so that the browser does not take the file for whole
        except ConnectionError:
            pass  # the download was cancelled
        return response


def _fail(error: CoveyError, _: Visit) -> Html:
    raise error


def _no_page(visit: Visit) -> Html:
    raise NotFound(f"there is no page /{'/'.join(visit.path)}")


async def _send_events(
    request: web.Request, produce: Callable[[_Send], Awaitable[None]]
) -> web.StreamResponse:
    """Send pairs of a name and data, until `produce` has ended or the browser has left the page."""
    socket = web.WebSocketResponse(compress=False, timeout=_SHUTDOWN_S)
    await socket.prepare(request)

    async def send_all() -> None:
        try:
            await produce(lambda name, data: socket.send_json([name, data]))
        except* ConnectionError:
            pass  # the browser has left the page
        finally:
            await socket.close()

    sending = asyncio.create_task(send_all())
    try:
        async for _ in socket:
            pass  # browsers send nothing but the end
    finally:
        await cancel_and_wait(sending, reraise=True)
    return socket
