"""conmon with runc or crun passes the tests that all runtimes pass, and leaves nothing on the host."""

import asyncio

import pytest

from tests.support.agents.container_bed import ContainerBed
from tests.support.agents.runtime_contract import CASES, Case

pytestmark = pytest.mark.root


@pytest.mark.parametrize("case", CASES, ids=lambda each: each.__name__)
def test_contract(case: Case, bed: ContainerBed) -> None:
    async def main() -> None:
        await bed.runtime.open()
        await case(bed)
        for each in await bed.runtime.list():
            await bed.runtime.remove(each.id)
        await bed.runtime.close()

    asyncio.run(main())
    bed.wait_for_no_traces()
