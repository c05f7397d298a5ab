"""Pushes the cluster's images from this node's blobs to a registry, by skopeo.

A push has this node's settings for registries. It compresses plain layers, so the image gets another digest in the
registry. That can also happen to a pulled image, of which only this node's platform is pushed.
"""

# shell: runs skopeo, and looks at how far it has read

import asyncio
import os
from collections.abc import AsyncGenerator, Mapping, Sequence
from contextlib import suppress
from pathlib import Path

import msgspec

from covey import limits
from covey.errors import CoveyError, PermissionDenied
from covey.images.archives.documents import Manifest
from covey.images.registry import skopeo, skopeo_error, skopeo_options, timeout_error
from covey.io.process import ProcessResult, ProcessTimeout, run
from covey.io.waiting import cancel_and_wait
from covey.model.images.reference import Reference
from covey.model.images.registries import RegistrySettings
from covey.model.specs import RegistryAuth
from covey.v1.images_pb2 import PushProgress

from .blobs import BlobStore

PUSH_PROGRESS_S = 0.5  # how often the caller hears how far it is


async def push(
    blobs: BlobStore, digest: str, target: Reference, auth: RegistryAuth | None, registries: RegistrySettings
) -> AsyncGenerator[PushProgress, None]:
    """Push the image with this manifest; yield its progress, and last its digest there. Closing this ends the push."""
    raw = b"".join([piece async for piece in blobs.read(digest)])
    manifest = msgspec.json.decode(raw, type=Manifest)
    parts = [*([manifest.config] if manifest.config else []), *(manifest.layers or ())]
    sizes = {each.digest: each.size for each in parts}
    with (
        blobs.linked(
            {"manifest.json": digest, **{each.removeprefix("sha256:"): each for each in sizes}}
        ) as folder,
        skopeo_options(target.registry, registries, auth, "dest-") as (options, fds),
    ):
        argv = _command(folder, target, options)
        read, stall_s = _ReadBytes(folder, sizes), limits.image_pull_stall_s
        copy = asyncio.ensure_future(
            run(
                argv,
                timeout_s=stall_s,
                pass_fds=fds,
                advances=read.advances,
                on_start=read.follow,
                expendable=True,
            )
        )
        try:
            while not copy.done():
                yield PushProgress(
                    done_bytes=await asyncio.to_thread(read.total), total_bytes=sum(sizes.values())
                )
                await asyncio.wait([copy], timeout=PUSH_PROGRESS_S)
            done = copy.result()
        except ProcessTimeout as error:
            raise timeout_error(target, error, stall_s) from error
        finally:
            await cancel_and_wait(copy)
        if done.code != 0:
            raise _push_error(target, done)
        yield PushProgress(digest=(folder / "pushed").read_text().strip())


def _command(folder: Path, target: Reference, options: Sequence[str]) -> list[str]:
    # The host's policy on signatures is about what it runs, and the source is our own.
    argv = [skopeo(), "--insecure-policy", "--tmpdir", str(folder), "copy", "--quiet", "--retry-times", "1"]
    argv += [*options, "--digestfile", str(folder / "pushed")]
    return [*argv, f"dir:{folder}", f"docker://{target.pull_name}"]


def _push_error(target: Reference, done: ProcessResult) -> CoveyError:
    error = skopeo_error(target, done)
    if not isinstance(error, PermissionDenied):
        return error
    return PermissionDenied(
        f"image {target}: the registry has denied the push; use `covey login {target.registry}` with an account that "
        f"may write to {target.repository}"
    )


class _ReadBytes:
    """How much of the blobs in a folder a process has read, by the positions of its open files (proc(5))."""

    def __init__(self, folder: Path, sizes: Mapping[str, int]) -> None:
        self._sizes = {
            str(folder.resolve() / name.removeprefix("sha256:")): size for name, size in sizes.items()
        }
        self._seen = frozenset[str]()
        self._pid = self._before = 0

    def follow(self, pid: int) -> None:
        """Take note of the process."""
        self._pid = pid

    def advances(self, _pid: int, _stderr: bytes) -> bool:
        """Whether it has read anything since the last call. It blocks."""
        before, self._before = self._before, self.total()
        return self._before != before

    def total(self) -> int:
        """Return the bytes so far. A file that it has closed counts as read. It blocks."""
        positions, process = dict[str, int](), Path(f"/proc/{self._pid}")
        with suppress(OSError):  # it has not begun, or has just ended
            for fd in (process / "fd").iterdir():
                with suppress(OSError):  # it has just closed the file
                    if (path := os.readlink(fd)) in self._sizes:
                        positions[path] = int((process / "fdinfo" / fd.name).read_text().split()[1])
        self._seen = self._seen.union(positions)
        return sum(positions.get(path, self._sizes[path]) for path in self._seen)
