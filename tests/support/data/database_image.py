"""What the images of databases share. They have this machine's programs, and imitate the official entry points.

In place of scripts in /docker-entrypoint-initdb.d, they run what is in `FIRST_START`, after `FIRST_START_S` seconds.
"""

import tempfile
from pathlib import Path

from devcluster import namespaces
from devcluster.images import oci_layout, samples
from devcluster.images.oci_layout import LayerEntry
from devcluster.paths import REGISTRY, ClusterPaths

USER = 999
START = """#!/bin/sh
set -eu
# setting NAME [DEFAULT]: prints a variable, or the file that NAME_FILE names.
setting() {
    eval "value=\\${$1:-} file=\\${$1_FILE:-}"
    if [ -n "$file" ]; then cat "$file"; else printf %s "${value:-${2:-}}"; fi
}
# become USER DIRECTORY ARGUMENT...: root hands over the directory, and begins again as that user.
become() {
    [ "$(id -u)" = 0 ] || return 0
    id=$1
    chown -R "$id:$id" "$2"
    chmod 700 "$2"
    shift 2
    exec /usr/bin/setpriv --reuid "$id" --regid "$id" --clear-groups /bin/entry-point "$@"
}"""


def push(place: ClusterPaths, name: str, image: oci_layout.Image) -> str:
    """Put an image into a dev cluster's registry; returns its reference."""
    sample = samples.Sample(name, "1", image)
    with tempfile.TemporaryDirectory() as made:
        oci_layout.write(sample.image, Path(made) / sample.folder, sample.tag, compression=0)
        enter = namespaces.command(place.netns(REGISTRY), [])
        samples.push(sample.reference, Path(made), place.registry, enter)
    return f"{place.registry}/{sample.reference}"


def programs(*paths: str) -> tuple[LayerEntry, ...]:
    """A layer with programs of this machine, at the same paths, and their libraries."""
    files = [Path(each) for each in paths]
    assert all(each.exists() for each in files), f"deploy/install.sh --dev installs {paths}"
    return (
        *(oci_layout.directory(str(each)[1:]) for each in sorted({file.parent for file in files})),
        *oci_layout.libraries(*files),
        *(oci_layout.copied(str(each)[1:], each) for each in files),
    )


def entry_point(script: str) -> tuple[LayerEntry, ...]:
    """A layer with a script that begins with `START`."""
    return (*programs("/usr/bin/setpriv"), oci_layout.text("bin/entry-point", script, 0o755))


def dash() -> tuple[LayerEntry, ...]:
    """A layer with the /bin/sh of images that are based on Debian. Without it, that is busybox, as in Alpine's."""
    return (*programs("/usr/bin/dash"), oci_layout.symlink("bin/sh", "/usr/bin/dash"))


def config(data: str, *command: str) -> dict[str, object]:
    """The configuration of an image with this data directory."""
    return {
        "Entrypoint": ["/bin/entry-point"],
        "Cmd": list(command),
        "Env": ["PATH=/usr/sbin:/usr/bin:/bin"],
        "WorkingDir": data,
    }
