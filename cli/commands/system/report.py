"""`covey system report`: gathers what is needed to find out what is wrong. The archive names what did not answer."""

import io
import os
import tarfile
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import BinaryIO

import click
from click import echo

from cli.app import print_warnings
from cli.options import example
from cli.report_contents import gather
from covey.client.host import Host
from covey.errors import FailedPrecondition
from covey.model.quantity import data_size
from covey.wording.text import table


@click.command(epilog=example("covey system report report.tar.gz"))
@click.argument("file", type=click.Path(dir_okay=False, path_type=Path))
@click.pass_obj
def report(host: Host, file: Path) -> None:
    """Collect troubleshooting information in FILE, an archive (.tar.gz).

    It begins with a summary of what looks wrong. The rest is the state of the cluster, an audit, the events of the
    last hour, and the system, settings and recent logs of each node. If no manager answers, it contains only
    what this host knows.

    Secrets are left out, and so are variables, arguments and labels of services. Names, addresses and errors of
    tasks are not, so read the report before you publish it.
    """
    with _new_file(file) as written:
        contents, silent = gather(host)
        _write_archive(written, contents)
    echo(
        table(
            ("FILE", "SIZE"),
            [(name, data_size(len(text.encode()))) for name, text in sorted(contents.items())],
        )
    )
    print_warnings(f"no answer: {each}" for each in silent)
    echo(f"\n{file}: {data_size(file.stat().st_size)}, without secrets. Read summary.txt first.")


@contextmanager
def _new_file(path: Path) -> Iterator[BinaryIO]:
    """Create a file that only its owner can read. If the block fails, nothing is left of it."""
    try:
        with open(path, "xb", opener=lambda name, flags: os.open(name, flags, 0o600)) as file:
            try:
                yield file
                file.flush()
                os.fsync(file.fileno())
            except BaseException:
                path.unlink(missing_ok=True)
                raise
    except FileExistsError:
        raise FailedPrecondition(f"{path} exists; choose another name, or remove it first") from None
    except OSError as error:
        raise FailedPrecondition(f"cannot write {path}: {error.strerror or error}") from error


def _write_archive(file: BinaryIO, contents: Mapping[str, str]) -> None:
    with tarfile.open(fileobj=file, mode="w:gz") as archive:
        for name, text in contents.items():
            data = text.encode()
            entry = tarfile.TarInfo(f"covey-report/{name}")
            entry.size, entry.mtime, entry.mode = len(data), int(time.time()), 0o600
            archive.addfile(entry, io.BytesIO(data))
