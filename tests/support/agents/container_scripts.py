"""Runs shell scripts in real containers: as their command, or beside it."""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from typing import Any

import pytest

from agent.runtime.runtime import Exit
from covey.errors import InvalidArgument
from tests.support.agents.container_bed import ContainerBed


def played(
    bed: ContainerBed,
    steps: Callable[[], Awaitable[None]],
    first: Sequence[str] = ("sleep", "3600"),
    **settings: Any,
) -> None:
    """Run `body` beside a sleeping container `a`. Nothing may be left of either."""

    async def main() -> None:
        await bed.runtime.open()
        await bed.runtime.create(bed.container("a", *first, **settings))
        await bed.runtime.start("a")
        await bed.settled("a")
        await steps()
        for each in await bed.runtime.list():
            await bed.runtime.remove(each.id)
        await bed.runtime.close()

    asyncio.run(main())
    bed.wait_for_no_traces()


async def exec_output(bed: ContainerBed, script: str) -> str:
    result = await bed.runtime.exec("a", ("sh", "-c", script), 30)
    assert result.code == 0, result
    return result.output


def said(bed: ContainerBed, script: str, *, code: int = 0, name: str = "a", **settings: Any) -> list[str]:
    """Run `sh -c script` to its end; returns the lines it wrote to stdout."""

    async def main() -> tuple[Exit, str]:
        await bed.runtime.open()
        await bed.runtime.create(bed.container(name, "sh", "-c", script, **settings))
        await bed.runtime.start(name)
        async with asyncio.timeout(30):
            end = await bed.runtime.wait(name)
        log = bed.runtime.log_path(name).read_text()
        await bed.runtime.remove(name)
        await bed.runtime.close()
        return end, log

    end, log = asyncio.run(main())
    lines = [line.split(" ", 3) for line in log.splitlines()]
    assert end.code == code, log
    return [fields[3] for fields in lines if fields[1] == "stdout"]


def refused(bed: ContainerBed, *args: str, **settings: Any) -> str:
    """Create a container that must be refused; returns the message. Nothing may be left of it."""

    async def main() -> str:
        await bed.runtime.open()
        with pytest.raises(InvalidArgument) as refusal:
            await bed.runtime.create(bed.container("a", *(args or ("true",)), **settings))
        assert await bed.runtime.list() == []
        await bed.runtime.close()
        return str(refusal.value)

    message = asyncio.run(main())
    assert bed.traces() == []
    assert list((bed.directory / "state/containers").iterdir()) == []
    return message
