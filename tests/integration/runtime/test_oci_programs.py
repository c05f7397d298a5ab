"""Programs that are moved or removed while the agent runs."""

import asyncio

import pytest

from agent.runtime.oci.oci_program import OciProgram
from agent.runtime.runtime import ExecResult
from covey.errors import FailedPrecondition, Unavailable
from covey.io import process
from tests.support.agents.container_bed import ContainerBed
from tests.support.agents.runtime_contract import running

pytestmark = pytest.mark.root


def test_a_program_that_was_replaced_or_moved_is_found_and_a_missing_one_named(
    bed: ContainerBed, monkeypatch: pytest.MonkeyPatch
) -> None:
    places, runc, conmon = process._PLACES, bed.runc, process.require_program("conmon", "conmon")
    moved = bed.stand_in("runc", f'#!/bin/sh\nexec {runc} "$@"\n', monkeypatch)

    async def main() -> None:
        await bed.runtime.open()
        await running(bed, "a", "sleep", "3600")
        moved.write_text(f'#!/bin/sh\n[ "$2" = --help ] && exit 0\nexec {runc} "$@"\n')
        with pytest.raises(FailedPrecondition, match="too old to run health checks"):
            await bed.runtime.exec("a", ("true",), 30)
        moved.unlink()
        assert await bed.runtime.exec("a", ("true",), 30) == ExecResult(0)
        await running(bed, "b", "sleep", "3600")

        monkeypatch.setattr(process, "_PLACES", str(moved.parent))
        with pytest.raises(
            Unavailable, match=r"the program conmon is not installed .* install the package conmon"
        ):
            await bed.runtime.create(bed.container("c", "true"))
        (moved.parent / "conmon").symlink_to(conmon)
        bed.runtime._programs._chosen = OciProgram(str(moved))
        with pytest.raises(Unavailable, match=r"no OCI runtime .* install the package"):
            await bed.runtime.create(bed.container("c", "true"))

        monkeypatch.setattr(process, "_PLACES", places)
        for name in ("a", "b"):
            await bed.runtime.remove(name)
        await bed.runtime.close()

    asyncio.run(main())
    assert bed.traces() == []
