"""At whichever step of a container's creation the disk is full, the error says so, and nothing is left."""

import asyncio
import os

import pytest

from covey.errors import CoveyError
from tests.support.agents.container_bed import ContainerBed
from tests.support.faults.small_disk import fill, mount

pytestmark = [pytest.mark.root, pytest.mark.campaign]


@pytest.mark.parametrize("scarce", ["blocks", "inodes"])
def test_each_error_names_the_full_disk(bed: ContainerBed, scarce: str) -> None:
    state = bed.directory / "state"
    state.mkdir()
    mount(state, "4m", options="nr_inodes=100")

    async def main() -> list[str]:
        await bed.runtime.open()
        if scarce == "blocks":
            fill(state)
        while scarce == "inodes" and os.statvfs(state).f_ffree:
            (state / f"much{os.statvfs(state).f_ffree}").touch()
        errors = list[str]()
        for _ in range(60):
            try:
                await bed.runtime.create(bed.container("a", "true"))
                await bed.runtime.start("a")
            except (CoveyError, OSError) as error:
                errors.append(f"{type(error).__name__}: {error}")
            else:
                return errors
            finally:
                await bed.runtime.remove("a")
            if scarce == "blocks":
                os.truncate(state / "much", (state / "much").stat().st_size - 4096)
            else:
                next(state.glob("much*")).unlink()
        raise AssertionError(errors)

    errors = asyncio.run(main())
    assert errors
    assert not [each for each in errors if "no space left" not in each.lower() or "InvalidArgument" in each]
