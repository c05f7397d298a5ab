"""A log that a real `LogForwarder` sends, without a container."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from pathlib import Path

from agent.logs.forwarding.forwarder import LogForwarder
from covey.model.logs.log_drivers import check_log
from covey.model.logs.log_origin import LogOrigin, described
from covey.model.specs import LogConfig

TASK = "abcdefghijklmnopqrstuvwxy"


def origin(driver: str, options: dict[str, str], labels: dict[str, str] | None = None) -> LogOrigin:
    check_log(log := LogConfig(driver, options))
    container = LogOrigin(
        log=log,
        container_id=TASK,
        container_name=f"web.1.{TASK}",
        image_id="f" * 64,
        image_name="team/web:1",
        command=("serve", "--all"),
        host="n1",
    )
    return described(container, labels or {}, ("STAGE=test", "PASSWORD=secret"))


@asynccontextmanager
async def forwarding(folder: Path, driver: str, options: dict[str, str]) -> AsyncIterator[LogForwarder]:
    """One agent's lifetime, for the log in `folder`."""
    assert options[f"{driver}-address"], "the default is this machine's own"
    forwarder = LogForwarder(lambda _: folder / "log", lambda _: False)
    forwarder.add(TASK, origin(driver, options))
    running = asyncio.create_task(forwarder.run())
    await asyncio.sleep(0)
    try:
        yield forwarder
    finally:
        running.cancel()
        with suppress(asyncio.CancelledError):
            await running
