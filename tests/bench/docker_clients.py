"""Docker's clients against a socket, in a process of their own: prints their requests per second, p50 and p99 in ms.

python -m tests.bench.docker_clients SOCKET CLIENTS SECONDS wait    as `docker service create` waits for a service
python -m tests.bench.docker_clients SOCKET CLIENTS SECONDS PATH    one request after the other
"""

import asyncio
import json
import sys
import time

import aiohttp

PAUSE_S = 0.2  # between two polls of the docker command


async def timed_get(session: aiohttp.ClientSession, path: str, took_ms: list[float]) -> None:
    before = time.perf_counter()
    async with session.get(f"http://docker{path}") as response:
        await response.read()
        assert response.status == 200, path
    took_ms.append((time.perf_counter() - before) * 1000)


async def client(
    session: aiohttp.ClientSession, number: int, what: str, until_s: float, took_ms: list[float]
) -> None:
    filters = json.dumps({"service": {f"web-{number}": True}, "_up-to-date": {"true": True}})
    waiting = (f"/services/web-{number}", f"/tasks?filters={filters}", "/nodes")
    while time.monotonic() < until_s:
        for path in waiting if what == "wait" else (what,):
            await timed_get(session, path, took_ms)
        await asyncio.sleep(PAUSE_S if what == "wait" else 0)


async def main(socket: str, clients: int, seconds: float, what: str) -> None:
    took_ms: list[float] = []
    connector = aiohttp.UnixConnector(socket, limit=0)
    async with aiohttp.ClientSession(connector=connector) as session:
        until_s = time.monotonic() + seconds
        await asyncio.gather(*(client(session, n, what, until_s, took_ms) for n in range(clients)))
    took_ms.sort()
    print(len(took_ms) / seconds, took_ms[len(took_ms) // 2], took_ms[len(took_ms) * 99 // 100])


if __name__ == "__main__":
    asyncio.run(main(sys.argv[1], int(sys.argv[2]), float(sys.argv[3]), sys.argv[4]))
