"""Removes dev clusters completely. `make clean` runs it: `python3 -m devcluster.sweep`.

It uses what is on disk and in the kernel, and only the standard library. So it also works without .venv, and
for clusters that were only partly created.
"""

import errno
import os
import socket
import sys
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from covey.errors import CoveyError, Unavailable
from covey.io import netns
from covey.io.cleanup import clean_up
from covey.io.trees import remove_tree
from covey.io.user_namespaces import remove_staging_directory, staging_directory

from . import cgroups, cluster_lock, mounts
from .paths import BASE, ClusterPaths, checkout_digest, clusters_of_checkout, image_cache


def clear(paths: ClusterPaths) -> None:
    """Remove everything of a cluster except its lock: processes, mounts, namespaces, cgroups and directories."""
    cgroups.kill(paths.cluster_cgroup)
    for namespace in sorted(paths.root.glob("netns/*")):
        netns.delete(namespace)
    mounts.unmount_under(paths.root)
    for bundle in paths.root.glob("*/state/containers/*"):
        mounts.unmount_under(staging_directory(bundle))
        remove_staging_directory(bundle)
    _unlink_dead_sockets()
    cgroups.remove(paths.cluster_cgroup)
    if left := mounts.mounted_under(paths.root):
        raise Unavailable(f"{left[0]} is still mounted; unmount it before its folder can be removed")
    for entry in paths.root.glob("*"):
        if entry.is_dir():
            remove_tree(entry)
        elif entry != paths.lock:
            entry.unlink()


def _unlink_dead_sockets() -> None:
    """Delete sockets of wireguard-go that no process uses. All nodes on this machine share their directory."""
    for path in Path("/run/wireguard").glob("covey_t*.sock"):
        with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as connection:
            try:
                connection.connect(str(path))
            except OSError:
                path.unlink(missing_ok=True)


def remove(paths: ClusterPaths) -> None:
    """Remove everything of a cluster. The caller holds the lock, which is removed last."""
    clear(paths)
    paths.lock.unlink(missing_ok=True)
    for folder in (paths.root, BASE):
        try:
            folder.rmdir()
        except OSError as error:
            if error.errno not in (errno.ENOTEMPTY, errno.ENOENT):
                raise
            return  # another `up` is waiting for the lock, or there are other clusters


def leftover_clusters() -> Iterator[ClusterPaths]:
    """Return the clusters of this checkout, including those that have only cgroups left."""
    found = {place.name: place for place in clusters_of_checkout()}
    suffix = f"-{checkout_digest()}"
    for hierarchy in cgroups.cgroup_trees():
        for folder in hierarchy.root.glob(f"covey-dev-*{suffix}"):
            name = folder.name.removeprefix("covey-dev-").removesuffix(suffix)
            found.setdefault(name, ClusterPaths(name))
    yield from (found[name] for name in sorted(found))


def main() -> int:
    """Remove all clusters of this checkout and return the exit code."""
    clusters = list(leftover_clusters())
    if clusters and os.geteuid() != 0:
        sys.stderr.write(
            f"dev clusters are running ({', '.join(place.name for place in clusters)}); clean up as root\n"
        )
        return 1
    for place in clusters:
        try:
            with cluster_lock.locked(place):
                remove(place)
        except (CoveyError, OSError) as error:
            sys.stderr.write(f"dev cluster {place.name}: {error}\n")
            return 1
        sys.stdout.write(f"removed dev cluster {place.name}\n")
    clean_up(image_cache().parent)
    with suppress(OSError):  # other checkouts have clusters there
        BASE.rmdir()
    return 0


if __name__ == "__main__":
    sys.exit(main())
