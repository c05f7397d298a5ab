"""A test host: `NetlinkNetworks` in a network namespace, called line by line on stdin.

Started by the test bed with `nsenter --net=...`. A line is a JSON `Call`; the answer is a line, `Answer`.
"""

import asyncio
import logging
import sys
import time
from collections.abc import Awaitable, Callable
from pathlib import Path

import msgspec

from agent.network.host_problems import find_problems
from agent.network.io import host_monitor
from agent.network.io.survey import survey_host
from agent.network.netlink_networks import NetlinkNetworks
from agent.network.networks import Networks, Sandbox
from agent.network.settings import NetworkSettings
from covey.io import netns
from covey.model.networks.tables import NetworkTable
from covey.model.objects import Network


class Call(msgspec.Struct):
    method: str
    sandbox: Sandbox | None = None
    table: NetworkTable | None = None
    name: str = ""
    allow_from: tuple[str, ...] = ()
    networks: list[Network] = []
    tables: list[NetworkTable] = []
    sandboxes: list[Sandbox] = []
    processes: dict[str, tuple[int, int]] = {}


class Answer(msgspec.Struct):
    result: str = ""
    error: str = ""
    ms: float = 0.0


async def perform(driver: Networks, call: Call) -> str:
    processes = {id: netns.PinnedProcess(*each) for id, each in call.processes.items()}
    match call.method:
        case "attach":
            assert call.sandbox is not None
            return await driver.attach(call.sandbox)
        case "detach":
            await driver.detach(call.name)
        case "close_ports":
            await driver.close_ports(call.name)
        case "limit_ports":
            await driver.limit_ports(call.name, call.allow_from)
        case "apply":
            assert call.table is not None
            await driver.apply(call.table)
        case "learn":
            await driver.learn(call.networks[0])
        case "forget":
            await driver.forget(call.name)
        case "reconcile":
            return " ".join(
                sorted(await driver.reconcile(call.networks, call.tables, call.sandboxes, processes))
            )
        case "audit":
            found = await driver.audit(repair=call.name == "repair", processes=processes)
            return "\n".join(f"{each.kind}\t{each.place}\t{each.words}" for each in found.findings)
        case "gateway_addresses":
            return " ".join(driver.gateway_addresses(call.name))
        case "last_repair":
            return driver.last_repair().damage
        case "remarks":
            return "\n".join(driver.remarks())
        case "examine":
            subnets = [each.cidr for network in call.networks for each in network.subnets]
            return "\n".join(str(each) for each in find_problems(survey_host(Path(call.name)), subnets, 4789))
        case _:
            raise AssertionError(call.method)
    return ""


async def serve(execute: Callable[[bytes], Awaitable[str]]) -> None:
    """Execute and answer the calls on stdin, until it is closed."""
    loop = asyncio.get_running_loop()
    while line := await loop.run_in_executor(None, sys.stdin.buffer.readline):
        before = time.perf_counter()
        try:
            answer = Answer(await execute(line))
        except Exception as error:  # noqa: BLE001  reported to the test
            answer = Answer(error=f"{type(error).__name__}: {error}")
        answer.ms = (time.perf_counter() - before) * 1000
        sys.stdout.buffer.write(msgspec.json.encode(answer) + b"\n")
        sys.stdout.buffer.flush()


async def main() -> None:
    directory, node_id, address, keeps, restores, *blocked = sys.argv[1:]
    if restores != "restores":
        host_monitor.FIREWALL_CHECK_S = 3600.0  # tests delete tables, and must see the effect
    else:
        host_monitor.FIREWALL_CHECK_S = 0.2
    logging.basicConfig(level=logging.INFO, format=f"{node_id} %(message)s")
    can = keeps == "keeps"
    root = Path(directory).parent  # tests put the host's files there
    driver = NetlinkNetworks(
        NetworkSettings(
            Path(directory),
            node_id,
            address,
            keeps_client_address=can,
            blocked_subnets=tuple(blocked),
            forward_other=(root / "forward-other").exists(),
            sysctl_root=root,
        )
    )
    await serve(lambda line: perform(driver, msgspec.json.decode(line, type=Call)))
    await driver.close()


if __name__ == "__main__":
    asyncio.run(main())
