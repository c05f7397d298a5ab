"""One Raft member in its own process, controlled by JSON commands on stdin (see `execute`).

    python raft_process.py CONFIG.json

CONFIG has the member's directory, address and certificate, and either `bootstrap` or the members that it knows. On
stdout it writes `{"ready": ...}`, and then one line of JSON for each command.
"""

import asyncio
import json
import resource
import sys
import time
from pathlib import Path
from typing import Any

from covey.identity import NodeIdentity
from manager.raft.entry import Member, RaftMembership
from manager.raft.io.sqlite_disk import SqliteDisk
from manager.raft.ready import RaftRole
from tests.support.store.raft_wire import Wired, joined


def member_of(fields: list[Any]) -> Member:
    """Read a member."""
    id, node_id, address, voter = fields
    return Member(id, node_id, address, voter)


async def load(wired: Wired, at_once: int, count: int, size: int) -> dict[str, Any]:
    """Propose `count` entries of `size` bytes, `at_once` at a time, and return throughput and latencies."""
    assert wired.replica is not None
    replica, took, todo = wired.replica, list[float](), iter(range(count))
    payload = bytes(size)

    async def proposer() -> None:
        for _ in todo:
            before = time.perf_counter()
            await replica.propose([payload])
            took.append(time.perf_counter() - before)

    cpu, started = time.process_time(), time.perf_counter()
    await asyncio.gather(*(proposer() for _ in range(at_once)))
    elapsed = time.perf_counter() - started
    took.sort()
    return {
        "per_s": count / elapsed,
        "p50_ms": took[len(took) // 2] * 1000,
        "p99_ms": took[len(took) * 99 // 100] * 1000,
        "cpu_us": (time.process_time() - cpu) / count * 1e6,
    }


async def execute(wired: Wired, command: dict[str, Any]) -> Any:
    """Execute one command."""
    replica = wired.replica
    assert replica is not None
    match command["do"]:
        case "change":
            await replica.change(joined(replica.membership, member_of(command["member"])))
            return True
        case "load":
            return await load(wired, command["at_once"], command["count"], command["size"])
        case "propose":
            await replica.propose([bytes.fromhex(command["data"])])
            return True
        case "read":
            return await replica.read()
        case "look":
            soft_state = replica.soft_state
            leads = soft_state.role is RaftRole.LEADER and replica.applied >= soft_state.first_index
            return {
                "leads": leads,
                "applied": replica.applied,
                "term": soft_state.term,
                "ended": replica.ended,
            }
        case "log":
            return await committed_data(wired)
        case "stall":
            time.sleep(command["seconds"])  # as a long computation would  # noqa: ASYNC251
            return True
        case "usage":
            used = resource.getrusage(resource.RUSAGE_SELF)
            return {"cpu_s": used.ru_utime + used.ru_stime, "rss_kib": used.ru_maxrss}
        case other:
            raise ValueError(f"unknown command: {other}")


async def committed_data(wired: Wired) -> list[str]:
    """Return the data of all entries that this member has committed."""
    assert wired.replica is not None
    replica, found, position = wired.replica, list[str](), 0
    async for batch in replica.committed_entries(position):
        assert isinstance(batch, tuple)
        found += [entry.data.hex() for entry in batch if entry.data and entry.kind == 1]
        if batch[-1].index >= replica.applied:
            break
    return found


def reply(message: Any) -> None:
    """Write one line of JSON to stdout."""
    print(json.dumps(message), flush=True)


async def main(config: dict[str, Any]) -> None:
    """Run the member until stdin ends."""
    pem = [config[part].encode() for part in ("key", "certificate", "root")]
    identity = NodeIdentity.of(*pem)
    wired = Wired(config["cluster_id"], identity)
    await wired.listen(config["address"])
    disk = await SqliteDisk.open(Path(config["directory"]), config["cluster_id"])
    known_members = RaftMembership(tuple(member_of(fields) for fields in config["known_members"]))
    replica = await wired.start(disk, bootstrap=config["bootstrap"], known_members=known_members)
    reply({"ready": [replica.own.id, wired.node_id, wired.address]})
    reader = asyncio.StreamReader()
    await asyncio.get_running_loop().connect_read_pipe(
        lambda: asyncio.StreamReaderProtocol(reader), sys.stdin
    )
    while line := await reader.readline():
        try:
            reply({"answer": await execute(wired, json.loads(line))})
        except Exception as error:  # noqa: BLE001  every error is reported to the test
            reply({"error": f"{type(error).__name__}: {error}"})
    await wired.stop()


if __name__ == "__main__":
    asyncio.run(main(json.loads(Path(sys.argv[1]).read_text())))
