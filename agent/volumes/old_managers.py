"""The calls that only managers of 0.8.0 make: they compare stamps and retire volumes themselves.

These go with this module: `volume_stamps.py`, `VolumeUser.starts_empty`, `TrashReport.removed`, and `restored_ns` and
`emptied_ns` in reports.
"""

# shell: reads the records of volumes in threads

from covey.errors import AlreadyExists, CoveyError
from covey.trash.entries import OLD_COPY_CAUSE, UNSENT_CAUSE
from covey.v1 import standbys_pb2 as pb

from .io.volume_trash import RemovalTerms
from .node_trash import Disposal
from .snapshot_volumes import SnapshotVolumes
from .stages import disk_errors


async def gone_back(volumes: SnapshotVolumes, request: pb.TakeSnapshot) -> list[str]:
    """Select the volumes whose stamps are below `sent_ns`. The error of one does not hide that of another."""
    found, errors = list[str](), list[CoveyError]()
    for name in sorted(each for each in {*request.names} if request.only_check or each in request.sent_ns):
        try:
            with disk_errors(name, "compared"):
                if await volumes.stamp_after(name, sent_ns := request.sent_ns.get(name, 0)) < sent_ns:
                    found.append(name)
        except CoveyError as error:
            errors.append(error)
    if errors and not found:
        raise errors[0]
    return found


async def demote(
    volumes: SnapshotVolumes, request: pb.DemoteVolume, held: pb.HeldStandby, uses: int
) -> Disposal | None:
    """See `DemoteVolume`. `uses` is that of the volume when no task had it."""
    if not held.has_volume:
        return None
    if request.only_promoted and not held.promoted:
        raise AlreadyExists(f"volume {request.name} has data of its own on this node, so it stays")
    cause = UNSENT_CAUSE if request.unsent else OLD_COPY_CAUSE
    how = RemovalTerms(cause, files_ns=request.files_ns, is_marked=request.pin, is_permanent=request.unsent)
    return await volumes.remove_as(request.name, uses, RemovalTerms() if held.promoted else how)
