"""The real buildah with a store of the test's own, and without access to Docker Hub."""

import os
import shutil
from pathlib import Path

from devcluster.paths import ClusterPaths


def private_buildah(
    folder: Path, hub: str = "127.0.0.1:1", program: str | None = None, *, overlay: bool = False
) -> dict[str, str]:
    """Return the variables with which `covey` finds it. What it would pull from Docker Hub, it pulls from `hub`."""
    program = program or shutil.which("buildah")
    assert program, "buildah is not installed; run `make setup`"
    (folder / "bin").mkdir(parents=True)
    settings, wrapper = folder / "registries.conf", folder / "bin" / "buildah"
    # On this machine's own network, the address of the dev registry is somebody else's. Covey's entry replaces this one.
    settings.write_text(
        f'[[registry]]\nprefix = "docker.io"\nlocation = "{hub}"\ninsecure = true\n'
        f'[[registry]]\nlocation = "{ClusterPaths().registry}"\nblocked = true\n'
    )
    driver = (
        "overlay --storage-opt=overlay.skip_mount_home=true" if overlay else "vfs"
    )  # neither leaves mounts
    store = f"--root={folder}/store --runroot={folder}/run --storage-driver={driver}"
    wrapper.write_text(f'#!/bin/sh\nexec {program} {store} "$@"\n')
    wrapper.chmod(0o755)
    return {
        "PATH": f"{wrapper.parent}:{os.environ['PATH']}",
        "CONTAINERS_REGISTRIES_CONF": str(settings),
        "TMPDIR": str(folder),
        "COVEY_BUILDER": "",
    }
