"""The pipes of a command in a container."""

import asyncio
import fcntl
import os

from agent.runtime.oci.io.command_streams import CommandStreams
from covey import limits


def test_only_pipes_that_carry_much_grow_to_hold_a_whole_message() -> None:
    async def main() -> None:
        streams, message = CommandStreams(interactive=True, console=None), bytes(limits.archive_message_bytes)
        stdin, stdout, _ = streams.given
        output = streams.output(asyncio.get_running_loop().create_future())

        def sizes() -> list[int]:
            return [fcntl.fcntl(fd, fcntl.F_GETPIPE_SZ) for fd in streams.given]

        try:
            before = sizes()
            await streams.write(b"key")
            os.write(stdout, os.read(stdin, 10))
            assert await anext(output) == (b"key", False)
            assert sizes() == before
            await streams.write(message)
            os.write(stdout, bytes(64 * 1024))
            await anext(output)
            assert min(sizes()[:2]) >= len(message)
            os.write(stdout, os.read(stdin, len(message)))
            assert await anext(output) == (message, False)
        finally:
            await output.aclose()
            streams.close()

    asyncio.run(asyncio.wait_for(main(), 30))
