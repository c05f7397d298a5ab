"""Tells people who have edited a mounted file why their deploy has changed nothing."""

import os
from pathlib import PurePosixPath

from msgspec.structs import replace

from covey.client.views import StackAction, StackDeployment
from covey.model.names import listed
from covey.model.specs import Mount
from covey.model.stacks import StackSpecs
from covey.model.states import MountKind
from covey.model.storage import may_hold_data


def mounted_file_notes(specs: StackSpecs, deployment: StackDeployment) -> list[str]:
    """Return a note if a deploy has changed nothing, and its services mount what may be their configuration."""
    mounts = (mount for spec in specs.services for mount in spec.task.container.mounts)
    paths = sorted({mount.source for mount in mounts if _may_be_edited(mount)})
    if not paths or any(step.action is not StackAction.KEEP for step in deployment.steps):
        return []
    return [
        f"a deploy does not follow changes of mounted files ({listed(paths)}); list such files under `configs`, "
        "and a deploy replaces the tasks when one has changed"
    ]


def _may_be_edited(mount: Mount) -> bool:
    """Leave out the system's paths, and writable folders, which hold data. Only the nodes know what is a folder."""
    if mount.kind is not MountKind.BIND or not may_hold_data(replace(mount, read_only=False)):
        return False
    return mount.read_only or bool(PurePosixPath(mount.target).suffix) or os.path.isfile(mount.source)
