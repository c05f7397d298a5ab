"""Mounts and unmounts the overlay of a container and other file systems, and reads the mount table.

One mount(2) takes 0.7 ms; running a program for it would take 25. The option `volatile` (kernel 5.10) skips the sync of
the upper layer at umount, which takes seconds on a busy disk. It also makes fsync(2) do nothing, so it is not
for layers that are `durable`: those that outlive a power loss.

The layers are mounted by links with short names, from their directory. The kernel accepts at most one page of options,
and the OCI runtime reads those of all containers four times at each start: beside 100 others with nine layers, it would
take a quarter more of processor time.
"""

import ctypes
import errno
import os
import re
from collections.abc import Iterator, Sequence
from pathlib import Path

from covey.io.cleanup import clean_up

_CLONE_FS = 0x200
_MNT_DETACH = 2
_ESCAPED = re.compile(r"\\([0-7]{3})")
BIND_RECURSIVE = 0x5000
"""The flags MS_BIND and MS_REC of mount(2)."""
LAYERS_MAX = 500
"""How many layers below the upper one the kernel allows (OVL_MAX_STACK, fs/overlayfs/params.h)."""

_libc = ctypes.CDLL(None, use_errno=True)


def mount_overlay(
    layers: Sequence[str], links: Path, upper: Path, work: Path, target: Path, *, durable: bool = False
) -> None:
    """Mount `layers` (topmost first) below `upper` at `target`. Raises OSError, which names the target.

    It makes the directory `links` for links to the layers. From then on, this thread has a working directory and a umask
    of its own; both stay as they are.
    """
    clean_up(work)  # the kernel refuses one that a volatile mount has used
    work.mkdir(mode=0o700, exist_ok=True)
    names = link_layers(layers, links)
    home = os.open(".", os.O_PATH | os.O_DIRECTORY | os.O_CLOEXEC)
    try:
        _enter_alone(links)
        _mount_overlay(names, upper, work, target, durable=durable)
    finally:
        os.fchdir(home)
        os.close(home)


def link_layers(layers: Sequence[str], links: Path) -> list[str]:
    """Make the directory `links`, with a link to each layer. Returns their names."""
    links.mkdir(mode=0o700)
    names = [str(number) for number in range(len(layers))]
    for name, layer in zip(names, layers, strict=True):
        (links / name).symlink_to(layer)
    return names


def mount_layers(layers: Sequence[str], links: Path, target: Path) -> None:
    """Mount `layers` (topmost first) at `target`, to be read only. The working directory of this thread may change.

    `links` are those of `mount_overlay` to all layers but the topmost one; containers of older releases may have none.
    """
    lower = [_escaped(Path(layer)).replace(":", "\\:") for layer in layers]
    if links.exists():
        _enter_alone(links)
        lower[1:] = [str(number) for number in range(len(layers) - 1)]
    mount("overlay", target, "overlay", f"lowerdir={':'.join(lower)}")


def _enter_alone(directory: Path) -> None:
    """Change the working directory of this thread, and of no other."""
    if _libc.unshare(_CLONE_FS) != 0:
        number = ctypes.get_errno()
        raise OSError(number, os.strerror(number))
    os.chdir(directory)


def _mount_overlay(layers: Sequence[str], upper: Path, work: Path, target: Path, *, durable: bool) -> None:
    # With an index, the kernel would refuse a layer while somebody still reads a file of its last mount.
    options = f"lowerdir={':'.join(layers)},upperdir={_escaped(upper)},workdir={_escaped(work)},index=off"
    try:
        mount("overlay", target, "overlay", options if durable else options + ",volatile")
    except OSError as error:
        if error.errno != errno.EINVAL:
            raise
        mount("overlay", target, "overlay", options)


def _escaped(path: Path) -> str:
    return str(path).replace("\\", "\\\\").replace(",", "\\,")


def mount(source: str, target: Path, kind: str, options: str = "", flags: int = 0) -> None:
    """Mount `source` at `target`. Raises OSError, which names the target."""
    arguments = (os.fsencode(source), os.fsencode(target), os.fsencode(kind))
    if _libc.mount(*arguments, ctypes.c_ulong(flags), os.fsencode(options)) != 0:
        number = ctypes.get_errno()
        raise OSError(number, os.strerror(number), str(target))


def unmount(target: Path) -> None:
    """Unmount `target`. Processes that still use it may finish first (MNT_DETACH)."""
    if _libc.umount2(os.fsencode(target), _MNT_DETACH) != 0:
        number = ctypes.get_errno()
        if number not in (errno.EINVAL, errno.ENOENT):  # nothing mounted; nothing there
            raise OSError(number, os.strerror(number), str(target))


def mount_table() -> Iterator[tuple[str, str]]:
    """Yield each mount point with the options of its file system, from /proc/self/mountinfo (proc(5))."""
    for line in os.fsdecode(Path("/proc/self/mountinfo").read_bytes()).split("\n")[:-1]:
        fields = line.split(" ")
        yield unescape(fields[4]), fields[-1]


def mount_of(path: str) -> tuple[str, frozenset[str]]:
    """Return the mount point that a path is below, and its tags, such as `shared` and `master` (proc(5))."""
    tags = dict[str, frozenset[str]]()
    for line in os.fsdecode(Path("/proc/self/mountinfo").read_bytes()).split("\n")[:-1]:
        fields = line.split(" ")
        tags[unescape(fields[4])] = frozenset(each.partition(":")[0] for each in fields[6:-4])
    real = Path(path).resolve()
    point = next((str(each) for each in (real, *real.parents) if str(each) in tags), "/")
    return point, tags.get(point, frozenset())


def is_mounted(target: Path) -> bool:
    """Return whether something is mounted at `target`, without asking its file system."""
    return any(point == str(target) for point, _ in mount_table())


def unescape(text: str) -> str:
    """Replace the octal numbers of /proc/self/mountinfo by their characters."""
    return _ESCAPED.sub(lambda match: chr(int(match[1], 8)), text)
