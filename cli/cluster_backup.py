"""Fetches a backup of the cluster, for `covey cluster backup` and before an upgrade."""

import asyncio
from collections.abc import AsyncIterator
from pathlib import Path

from click import echo

from covey.client.cluster import connect
from covey.client.host import Host
from covey.errors import FailedPrecondition
from covey.io import encrypted_file, files
from covey.model.quantity import data_size


async def save_backup(host: Host, file: Path, passphrase: str) -> None:
    """Write a backup of the cluster, and say so."""
    path = file.absolute()  # noqa: ASYNC240  it reads nothing
    async with connect(host) as manager:
        try:
            with files.replace_file(path) as written:
                async for piece in encrypted(manager.backup(), passphrase):
                    await asyncio.to_thread(written.write, piece)
                size = data_size(written.tell())
        except OSError as error:
            raise FailedPrecondition(f"cannot write {file}: {error.strerror or error}") from error
    if passphrase:
        echo(
            f"{file}: {size}, encrypted. It contains the keys of the cluster. Keep the passphrase in another place."
        )
        return
    echo(f"{file}: {size}, readable only by its owner. It contains the keys of the cluster.")


async def encrypted(pieces: AsyncIterator[bytes], passphrase: str) -> AsyncIterator[bytes]:
    """Give the pieces of a backup, encrypted if there is a passphrase."""
    encryptor = await asyncio.to_thread(encrypted_file.Encryptor, passphrase) if passphrase else None
    if encryptor is not None:
        yield encryptor.start()
    async for piece in pieces:
        yield encryptor.add(piece) if encryptor is not None else piece
    if encryptor is not None:
        yield encryptor.finish()
