"""The manager's process: `python -m manager --config RUN/node.json`; coveyd starts it."""

# shell: is the manager's process

import argparse
import asyncio
import logging
import signal
import sys
from pathlib import Path

import covey.wire  # noqa: F401  before grpc is imported by anything: it sets what TLS versions grpc takes
from covey.errors import CoveyError
from covey.io import host_key, logs
from covey.io.free_memory import keep_trimming
from covey.io.syscalls import forbid_core_dumps
from covey.model.nodes import node_config
from manager.gc_tuning import freeze_survivors
from manager.manager import run

# While one thread computes (a plan, a snapshot), each system call of another waits this long for the GIL. With Python's
# 5 ms, TLS handshakes time out, and hold up the threads of grpc for so long that heartbeats come seconds late.
THREAD_SWITCH_S = 0.000_25


def main() -> int:
    """Run a manager; returns 0 after SIGTERM, 1 if it had to give up."""
    parser = argparse.ArgumentParser(prog="manager", description="A manager of a Covey cluster.")
    parser.add_argument("--config", type=Path, required=True, help="the node.json that coveyd wrote")
    arguments = parser.parse_args()
    failed = False
    try:
        config = logs.start("manager", arguments.config)
        forbid_core_dumps()
        host_key.inherit()
        freeze_survivors()
        keep_trimming()
        sys.setswitchinterval(THREAD_SWITCH_S)
        asyncio.run(_main(config))
    except* CoveyError as group:
        logs.log_errors(logging.getLogger("manager"), group)
        failed = True
    return int(failed)


async def _main(config: node_config.NodeConfig) -> None:
    stop = asyncio.Event()
    for number in (signal.SIGTERM, signal.SIGINT):
        asyncio.get_running_loop().add_signal_handler(number, stop.set)
    await run(config, stop)


if __name__ == "__main__":
    sys.exit(main())
