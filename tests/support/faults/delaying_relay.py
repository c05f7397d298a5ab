"""A TCP relay that delays each direction, as a long line does. Standard library only.

Arguments: its port and the target's, on 127.0.0.1, the delay in milliseconds, and the bytes that may be under way.
"""

import asyncio
import sys
from contextlib import suppress

CHUNK_BYTES = 65_536


async def carry(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    line = asyncio.Queue[tuple[float, bytes]]()
    now = asyncio.get_running_loop().time
    room, freed = int(sys.argv[4]), asyncio.Event()

    async def read() -> None:
        nonlocal room
        with suppress(ConnectionError):
            while data := await reader.read(CHUNK_BYTES):
                line.put_nowait((now() + int(sys.argv[3]) / 1000, data))
                room -= len(data)
                while room <= 0:
                    freed.clear()
                    await freed.wait()
        line.put_nowait((0, b""))

    reading = asyncio.create_task(read())
    with suppress(ConnectionError):
        while (item := await line.get())[1]:
            await asyncio.sleep(item[0] - now())
            writer.write(item[1])
            await writer.drain()
            room += len(item[1])
            freed.set()
    reading.cancel()
    writer.close()


async def relay(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    far_reader, far_writer = await asyncio.open_connection("127.0.0.1", int(sys.argv[2]))
    await asyncio.gather(carry(reader, far_writer), carry(far_reader, writer))


async def main() -> None:
    await (await asyncio.start_server(relay, "127.0.0.1", int(sys.argv[1]))).serve_forever()


if __name__ == "__main__":
    asyncio.run(main())
