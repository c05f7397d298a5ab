"""Carries out one planned move of volumes, and says how it has ended."""

from collections.abc import Mapping

import click
from click import echo
from msgspec.structs import replace

from cli.app import INTERRUPTED, SomeFailedError, print_error, print_notes, print_warnings, run
from cli.show.transfer_progress import MoveDisplay
from cli.volume_switch import moved_services
from cli.wait_for import WaitTarget
from covey.client.cluster import ClusterClient, metadata_of
from covey.client.host import Host
from covey.client.manager_connection import open_manager
from covey.client.volume_moves import StandbyNotUpdated, VolumeMover
from covey.errors import CoveyError
from covey.model.names import listed, node_name
from covey.model.quantity import data_size
from covey.model.volume_moves import PlannedMove

from .plan import Disk, unfit_targets


def carry_out(host: Host, move: PlannedMove, disks: Mapping[str, Disk], quiet: bool) -> list[WaitTarget]:
    """Carry out one move, and return the services to wait for. A faulty standby keeps no volume on a full disk."""
    try:
        return _attempt(host, move, disks, quiet)
    except StandbyNotUpdated as error:
        copying = replace(move, standby_volumes=())
        if unfit_targets([copying], disks):
            raise
        print_warnings(
            [f"{error}. All files are copied instead, while the tasks are stopped; Ctrl-C cancels"]
        )
    return _attempt(host, copying, disks, quiet)


def _attempt(host: Host, move: PlannedMove, disks: Mapping[str, Disk], quiet: bool) -> list[WaitTarget]:
    source, target = disks[move.from_node_id], disks[move.to_node_id]
    movers = list[VolumeMover]()
    copied = [name for name in move.volumes if name not in move.standby_volumes]
    if unknown := [name for name in copied if source.volumes[name].size_bytes < 0]:
        print_notes(
            [f"the size of volume {listed(unknown)} is not known; if it does not fit, the move is cancelled"]
        )

    async def work() -> list[WaitTarget]:
        async with open_manager(host) as channel:
            waited, stop_s = await moved_services(ClusterClient(channel), move.service_ids, move.volumes)
            leftovers = [name for name in move.volumes if name in target.volumes]
            with MoveDisplay(quiet) as display:
                nodes = source.node, target.node
                movers.append(
                    VolumeMover(
                        channel.with_metadata(metadata_of(host)),
                        move,
                        nodes,
                        source.volumes,
                        leftovers,
                        display.show,
                    )
                )
                await movers[0].run(stop_s, warn=print_warnings)
            return waited

    try:
        waited = run(work)
    except (CoveyError, KeyboardInterrupt) as error:
        if not (movers and movers[0].outcome):
            raise
        if isinstance(error, CoveyError):
            print_error(error)
        echo(movers[0].outcome, err=True)
        raise (
            SomeFailedError() if isinstance(error, CoveyError) else click.exceptions.Exit(INTERRUPTED)
        ) from error
    _print_moved(move, source, target)
    return waited


def _print_moved(move: PlannedMove, source: Disk, target: Disk) -> None:
    for name in move.volumes:
        size, old = source.volumes[name].size_bytes, node_name(source.node)
        echo(
            f"Moved volume {name}{f' ({data_size(size)})' if size >= 0 else ''} from {old} to {node_name(target.node)}."
        )
        if name not in move.standby_volumes:
            echo(old_copy_text(name, old, stays=True))
    if move.standby_volumes:
        old, names = node_name(source.node), listed(move.standby_volumes)
        keeper = "another node gets" if move.leaves_node else "that node keeps"
        echo(f"The old copy of {names} goes to the trash of {old}, and {keeper} the standby.")


def old_copy_text(name: str, node: str, *, stays: bool) -> str:
    """Say what becomes of the copy that a volume has left on a node."""
    if not stays:
        return f"The old copy of {name} goes to the trash of {node}, where it expires; see `covey trash ls`."
    remove = f"covey volume rm --node {node} {name}"
    return f"The old copy of {name} stays in the trash of {node} until you remove it: {remove}"
