"""Docker's API for what containers use: `docker stats`."""

# shell: passes on the agent's figures as they come

from collections.abc import AsyncGenerator

import msgspec
from aiohttp import web

from covey import docker_json, limits
from covey.v1.node_calls_pb2 import NodeCallRequest
from covey.v1.usage_pb2 import ContainerUsage, ReadUsage, UsageSamples

from ..docker_request import is_set
from ..http_answers import json_answer, stream_answer
from .local_request import LocalRequest, LocalRoute, id_of, name_of


async def stats(request: LocalRequest) -> web.StreamResponse:
    """Answer `GET /containers/{id}/stats`.

    By default, it never ends. With `stream=false` there is one answer, which needs two samples for the use of processors,
    unless `one-shot` does without.
    """
    container = await request.find_container()
    name, streams = f"/{name_of(container)}", is_set(request.query, "stream", "1")
    once = not streams and is_set(request.query, "one-shot")
    asked = ReadUsage(task_ids=[container.id], period_ms=0 if once else limits.usage_period_ms, details=True)

    async def answers() -> AsyncGenerator[dict[str, object], None]:
        before = UsageSamples()
        async with request.call(NodeCallRequest(read_usage=asked)) as call:
            async for response in call.responses:
                if streams or once or before.at_ns:
                    yield docker_stats(container.id, name, before, response.usage) | {"id": id_of(container)}
                before = response.usage

    if not streams:
        found = answers()
        try:
            return json_answer(200, await anext(found))
        finally:
            await found.aclose()

    async def lines() -> AsyncGenerator[bytes, None]:
        async for each in answers():
            yield msgspec.json.encode(each) + b"\n"

    return await stream_answer(request.http, "application/json", lines())


def docker_stats(id: str, name: str, before: UsageSamples, now: UsageSamples) -> dict[str, object]:
    """Return what the task `id` uses in Docker's JSON. If it does not run, nothing of it is there, as with Docker."""
    used = next((each for each in now.containers if each.task_id == id), None)
    earlier = next((each for each in before.containers if each.task_id == id), ContainerUsage())
    answer: dict[str, object] = {
        "id": id,
        "name": name,
        "read": docker_json.date(now.at_ns if used else 0),
        "preread": docker_json.date(before.at_ns),
        "precpu_stats": _cpu(earlier, before),
        "num_procs": 0,
        "storage_stats": {},
    }
    if used is None:
        return answer | {
            "cpu_stats": _cpu(ContainerUsage(), UsageSamples()),
            "memory_stats": {},
            "pids_stats": {},
        }
    network = {"rx_bytes": used.received_bytes, "tx_bytes": used.sent_bytes}
    kept = ("rx_packets", "rx_errors", "rx_dropped", "tx_packets", "tx_errors", "tx_dropped")
    blocks = [("read", used.read_bytes), ("write", used.written_bytes)]
    return answer | {
        "cpu_stats": _cpu(used, now),
        "memory_stats": {
            "usage": used.memory_bytes + used.memory_cache_bytes,
            "limit": min(used.memory_limit_bytes or now.memory_bytes, now.memory_bytes),
            # The first is for clients that know cgroup v2, the second for the others.
            "stats": dict.fromkeys(("inactive_file", "total_inactive_file"), used.memory_cache_bytes),
        },
        "pids_stats": {"current": used.pids} | ({"limit": used.pids_limit} if used.pids_limit else {}),
        "blkio_stats": {
            "io_service_bytes_recursive": [
                {"major": 0, "minor": 0, "op": op, "value": size} for op, size in blocks
            ]
        },
        "networks": {"eth0": dict.fromkeys(kept, 0) | network},
    }


def _cpu(used: ContainerUsage, samples: UsageSamples) -> dict[str, object]:
    throttling = {"periods": 0, "throttled_periods": 0, "throttled_time": used.throttled_ns}
    usage = {
        "total_usage": used.cpu_ns,
        "usage_in_kernelmode": used.cpu_system_ns,
        "usage_in_usermode": used.cpu_user_ns,
    }
    known = {"system_cpu_usage": samples.node_cpu_ns, "online_cpus": samples.cpus} if samples.at_ns else {}
    return {"cpu_usage": usage, **known, "throttling_data": throttling}


ROUTES: tuple[LocalRoute, ...] = (("GET", "/containers/([^/]+)/stats", stats),)
