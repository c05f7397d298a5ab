"""The errors by which a task has to wait for a volume."""

from pathlib import Path

from covey.errors import Unavailable
from covey.model.volumes import REPLACED, VANISHED


class VolumeAwaited(Unavailable):
    """No container gets a volume now, for a reason that ends without a change of its files."""


class VolumeLost(Unavailable):
    """A volume has had data, its directory is gone or replaced by `copy`, and nobody has removed it through Covey.

    With a `problem`, it is what the managers have told that keeps tasks from it.
    """

    def __init__(self, name: str, copy: Path | None = None, node: str = "NODE", problem: str = "") -> None:
        self.name, self.copy, self.problem = name, copy, problem
        self.fault = REPLACED if copy else VANISHED
        accept = f"covey volume use {name} --node {node}"
        if problem:
            text = f"volume {name} {problem}; see `covey cluster status`"
        elif copy:
            text = (
                f"the directory of volume {name} was replaced, and the files in {copy} may be incomplete or old; accept "
                f"them ({accept}), mount the original or unmount what hides it, or move them away to start empty"
            )
        else:
            text = (
                f"the files of volume {name} have vanished from the node; mount their disk, restore a backup, copy "
                f"them back and accept them ({accept}), or discard them (covey volume rm --force --node {node} {name})"
            )
        super().__init__(text)
