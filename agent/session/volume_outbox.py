"""Decides which listings of the node's volumes are sent to the managers. Pure."""

from dataclasses import dataclass, field

from agent.volumes.told_volumes import without_stamp
from covey.model.assignments import Assignments, VolumeReport
from covey.model.objects import Volume


@dataclass(slots=True)
class VolumeOutbox:
    """A listing is sent if it began after the first assignments of the session, and says something new.

    So its verdicts are about what this leader has told, and a restored cluster does not decide by an earlier listing.
    """

    round: int = 0
    _sent: VolumeReport | None = None
    _told: dict[str, Volume] = field(default_factory=dict[str, Volume])
    _has_volumes: bool = False

    def follow(self, message: Assignments) -> bool:
        """Note assignments. Returns whether the volumes have to be listed again."""
        if is_first := message.full or message.has_volumes != self._has_volumes:
            self.round, self._sent, self._has_volumes = self.round + 1, None, message.has_volumes
        if message.full:
            self._told.clear()
        for id in message.removed_volumes:
            self._told.pop(id, None)
        changed = {each.id: without_stamp(each) for each in message.changed.volumes}
        # The same directories may mean something else to the managers now.
        if message.removed_volumes or any(self._told.get(id) != each for id, each in changed.items()):
            self._sent = None
        self._told |= changed
        return is_first or bool(changed or message.removed_volumes)

    def take(self, report: VolumeReport, round: int | None) -> bool:
        """Tell whether to send a listing that began in `round`; None stands for the present one."""
        if is_new := round in (None, self.round) and report != self._sent:
            self._sent = report
        return is_new
