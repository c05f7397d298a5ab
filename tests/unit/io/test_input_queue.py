"""The queue between a call's input and whoever passes it on."""

import asyncio

from covey.io.input_queue import InputQueue
from covey.io.waiting import cancel_and_wait


def test_data_that_wait_are_joined_but_never_across_another_item() -> None:
    async def main() -> list[bytes | str]:
        queue = InputQueue[str](100_000)
        items: tuple[bytes | str, ...] = (b"a", b"bc", b"d", b"e", "resize", b"f")
        for item in items:
            await queue.put(item, 4)
        return [await queue.get() for _ in range(4)]

    assert asyncio.run(main()) == [b"abcd", b"e", "resize", b"f"]


def test_a_full_queue_takes_nothing_and_then_lets_all_in_by_turns() -> None:
    async def main() -> None:
        queue, piece, count = InputQueue[str](4096), bytes(2048), 0

        async def flood() -> None:
            nonlocal count
            while count < 100:
                await queue.put(piece)
                count += 1

        senders = [asyncio.create_task(flood()), asyncio.create_task(queue.put("signal"))]
        await asyncio.sleep(0)
        assert count == 2
        assert [await queue.get() for _ in range(4)] == [piece, piece, piece, "signal"]
        await cancel_and_wait(*senders)

    asyncio.run(main())
