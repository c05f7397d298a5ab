"""Streams events and logs to Docker's clients. Each stream has its own connections to the manager and the agent."""

# shell: sends what the manager and the agent stream

import asyncio
import time
from collections import ChainMap
from collections.abc import AsyncGenerator, Mapping
from contextlib import aclosing, suppress

import msgspec

from covey import limits
from covey.client.change_feed import Changes, follow_changes
from covey.client.cluster import ClusterClient, connect
from covey.client.connection import open_socket
from covey.client.host import Host
from covey.client.node_calls import call_agent
from covey.errors import CoveyError, FailedPrecondition, Unavailable
from covey.io.waiting import Poll
from covey.model.objects import ClusterVersion, Revision
from covey.v1.containers_pb2 import WatchContainers
from covey.v1.node_calls_pb2 import NodeCallRequest

from ..follower import Follower
from .event_order import EventSource, in_order
from .events import FILTERS, KINDS, NODE_KINDS, asks_for, events_of, node_event, revisions_in, time_range
from .filters import DockerFilters, parse_filters
from .log_frames import LogFormat, encode_line, log_options


async def events(
    host: Host, follower: Follower, query: Mapping[str, str], *, manages: bool
) -> AsyncGenerator[bytes, None]:
    """Yield the events of this node, and those of the cluster if it `manages` one, until the time in `until`.

    First yields nothing, once the request is known to be valid.
    """
    filters = parse_filters(query.get("filters", ""), FILTERS)
    since_ns, until_ns = time_range(query)
    yield b""
    sources = list[EventSource]()
    if manages and asks_for(filters, "swarm", KINDS):  # the others come while no manager answers, too
        sources.append(_cluster_events(host, follower, since_ns, filters))
    if not sources or asks_for(filters, "local", NODE_KINDS):
        sources.append(_node_events(host, since_ns, filters))
    complete = False  # of what has happened before
    async with aclosing(in_order(sources, past=since_ns > 0)) as found:
        while True:
            left_s = max(0.0, (until_ns - time.time_ns()) / 1e9) if until_ns and complete else None
            try:
                async with asyncio.timeout(left_s):
                    event = await anext(found)
            except (TimeoutError, StopAsyncIteration):
                return
            if event is None:
                complete = True
            elif 0 < until_ns < event.time_ns:
                return
            else:
                yield msgspec.json.encode(event) + b"\n"


async def _cluster_events(
    host: Host, follower: Follower, since_ns: int, filters: DockerFilters
) -> EventSource:
    """Yield the events of the cluster. If the manager is gone for a while, resume where it was."""
    revisions = dict[str, Revision]()  # of the last update, which the follower may not have yet
    poll = Poll(1, limits.events_reconnect_s)

    async def watch(cluster: ClusterClient, after: ClusterVersion | None) -> Changes:
        return cluster.watch_changes(after, 0 if after else since_ns)

    async def retry(error: CoveyError | None) -> bool:
        if error is not None and not isinstance(error, Unavailable | FailedPrecondition):
            raise error
        await poll.pause()
        return not poll.expired

    async with aclosing(follow_changes(lambda: host, watch, retry)) as changes:
        async for change in changes:
            poll.restart()
            revisions = revisions_in(change) or revisions
            for event in events_of(change, filters, ChainMap(revisions, follower.tables.revision)):
                yield event
            if not change.changes:
                yield None


async def _node_events(host: Host, since_ns: int, filters: DockerFilters) -> EventSource:
    """Yield the events of this node. If its agent restarts, resume where it was; if it has none, wait for one."""
    complete = False
    while True:
        request = NodeCallRequest(watch_containers=WatchContainers(since_ns=since_ns))
        with suppress(Unavailable):
            async with open_socket(host, "agent") as channel, call_agent(channel, request) as call:
                async for response in call.responses:
                    seen = response.container_event
                    if seen.kind:
                        since_ns = seen.at_ns + 1
                    if seen.kind and (event := node_event(seen, filters)) is not None:
                        yield event
                    elif not seen.kind:
                        complete = True
                        yield None
        since_ns = since_ns or time.time_ns()
        if not complete:
            complete = True
            yield None
        await asyncio.sleep(1)


async def log_lines(
    host: Host, query: Mapping[str, str], form: LogFormat, task_id: str
) -> AsyncGenerator[bytes, None]:
    """Yield the lines of a service, or of a task. First yields nothing, once the request is known to be valid."""
    options = log_options(query)
    yield b""
    async with connect(host) as cluster:
        service_id = "" if task_id else form.service_id
        async with aclosing(cluster.logs(options, service_id, task_id)) as lines:
            async for line in lines:
                if not isinstance(line, str):  # a warning, for which Docker's API has no place
                    yield encode_line(line, form)
