"""What an import tells people to do next: which services to stop in the swarm, and the way back. Pure."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass

from covey.model.objects import Node, VolumeLocation
from covey.model.volume_doubts import NodeNames, counting

from .exported import SwarmExport, SwarmService, SwarmVolume
from .record import ImportRecord
from .shell_commands import WayBack
from .start_rule import SwarmActivity, Verdict, VolumeFacts


@dataclass(frozen=True, slots=True)
class ImportOutcome:
    """What is `left` to do, and what has become of the `services` that were to move.

    `verdicts` are of those that were held so far. `started` has the ids of all that have run in the cluster, and
    `running` the names of those that should now. The `outdated` have started, but could not take the place of
    the swarm's. The `updated` have got another release here.
    The move `is_in_place` if swarm and cluster are one and the same host.
    """

    export: SwarmExport
    swarm: SwarmActivity
    record: ImportRecord
    left: Sequence[str]
    services: Sequence[SwarmService]
    verdicts: Mapping[str, Verdict]
    started: Mapping[str, str]
    running: Collection[str]
    volumes: Mapping[str, VolumeFacts]
    nodes: Sequence[Node]
    is_in_place: bool = False
    outdated: Collection[str] = ()
    updated: Collection[str] = ()
    places: Sequence[VolumeLocation] = ()

    def to_stop(self, *, ready: bool) -> list[SwarmService]:
        """List the services that still run in the swarm, and then start in the cluster; or those that would not yet."""
        unready = self._unready()
        return [
            each
            for each in self._created()
            if each.name in self.swarm.running and (each.name not in unready) == ready
        ]

    def _created(self) -> list[SwarmService]:
        return [each for each in self.services if each.name in self.verdicts or each.name in self.started]

    def _unready(self) -> set[str]:
        """Name the services that would not start, and those that share a stack or a volume with one of them."""
        ready = {name for name, each in self.verdicts.items() if each.is_ready}
        for service in (
            each for each in self.services if each.name in self.started and each.name not in self.outdated
        ):
            if not any(self.volumes.get(each.name, VolumeFacts()).is_disputed for each in service.volumes):
                ready.add(service.name)
        unready = [each for each in self.services if each.name not in ready]
        # Only a stop that is printed lets a volume be copied.
        unready += (
            each
            for each in self.export.services
            if each not in self.services and each.name in self.swarm.running and _written(each)
        )
        for one in unready:  # it grows
            unready += (each for each in self.services if each not in unready and _belong_together(one, each))
        return {each.name for each in unready}

    def way_back(self, host: str) -> WayBack:
        """Return what undoes the import, and the stop of the services that are ready for it."""
        stopping, live = self.to_stop(ready=True), self.swarm.services

        def returns(service: SwarmService) -> bool:
            now = service if live is None else live.get(service.name)
            if now is None or now.last_run.has_ended or not (service.replicas or service.is_global):
                return False
            has_left = (
                service.name in self.started and service.name not in self.swarm.running
            )  # as by a drain
            return live is None or now.is_stopped or has_left or service in stopping

        returning = list(filter(returns, self.services))
        copies = list(self._copies_back())
        data_nodes = {
            each.name: {node for mount in each.volumes for node in self._taken_from(mount.name)}
            for each in returning
        }
        return WayBack(
            host,
            self.export,
            self.swarm,
            list(self.started),
            returning,
            copies,
            data_nodes,
            self.is_in_place,
            self.updated,
        )

    def _taken_from(self, volume: str) -> Collection[str]:
        return (
            self.volumes.get(volume, VolumeFacts()).copies.keys() or self.record.copies.get(volume, {}).keys()
        )

    def _copies_back(self) -> Iterator[tuple[SwarmVolume, str]]:
        """Yield the volumes that the cluster has written, but not where the swarm's may be newer, as after a test run."""
        names = NodeNames(self.nodes)
        # A service may have run, and have been removed since.
        released = {
            name for name, each in self.record.copies.items() if any(one.released for one in each.values())
        }
        written = ((each.name, name) for each in self.services for name in _written(each))
        for name in sorted(
            {name for service, name in written if service in self.started or name in released}
        ):
            in_swarm = any(
                each.name in self.swarm.running and mount.writes for each, mount in self.export.users(name)
            )
            if in_swarm or self.volumes.get(name, VolumeFacts()).is_disputed:
                continue
            copies = self.export.copies(name)
            receipts = self.record.copies.get(name, {})
            moved_to = counting([each for each in self.places if each.name == name])
            for node, receipt in receipts.items():
                if node in copies and node in self._taken_from(name):
                    node_id = moved_to[0].node_id if len(receipts) == len(moved_to) == 1 else receipt.node_id
                    yield copies[node], names.typed(node_id)


def _written(service: SwarmService) -> set[str]:
    return {each.name for each in service.volumes if each.writes and not each.anonymous}


def _belong_together(one: SwarmService, other: SwarmService) -> bool:
    shares = not _written(one).isdisjoint(each.name for each in other.volumes)
    return shares or bool(one.stack and one.stack == other.stack)
