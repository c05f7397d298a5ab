"""What an import tells people to do next: which services to stop in the swarm, and the way back. Pure."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from covey.derived.known_copies import current_volumes
from covey.model.node_names import NodeNames
from covey.model.objects import Node
from covey.model.objects_by_id import ObjectsById
from covey.model.stored_objects import StoredObjects

from .exported import SwarmExport, SwarmService, SwarmVolume
from .record import ImportRecord
from .shell_commands import WayBack
from .start_rule import SwarmActivity, Verdict, VolumeFacts
from .swarm_placement import is_local, written_folders


@dataclass(frozen=True, slots=True)
class ImportOutcome:
    """The result of one import.

    * `left`: messages that say what is left to do.
    * `services`: the export's services that were to move.
    * `verdicts`: by name, for the services that had not started before this import.
    * `started`: the ids of all services that have started in the cluster, now or earlier, by name.
    * `running`: the names of the started services that should be running now.
    * `is_in_place`: the swarm and the cluster are one and the same host.
    * `outdated`: the started services that cannot take over from the swarm's (see `ServiceImport`).
    * `updated`: the started services that were given another image or environment in the cluster.
    * `stored`: the cluster's volumes and bindings.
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
    stored: StoredObjects = field(default_factory=lambda: ObjectsById({}))

    def to_stop(self, *, ready: bool) -> list[SwarmService]:
        """List the imported services that still run in the swarm, and are `ready` for the stop, or are not.

        A service is ready if nothing but the stop keeps the cluster from taking over.
        """
        unready = self._unready()
        return [
            each
            for each in self._created()
            if each.name in self.swarm.running and (each.name not in unready) == ready
        ]

    def _created(self) -> list[SwarmService]:
        return [each for each in self.services if each.name in self.verdicts or each.name in self.started]

    def _unready(self) -> set[str]:
        """Name the services that should not be stopped in the swarm yet.

        Those are the services that would not start in the cluster, and all that depend on them by a stack or a volume.
        """
        ready = {name for name, each in self.verdicts.items() if each.is_ready}
        for service in (
            each for each in self.services if each.name in self.started and each.name not in self.outdated
        ):
            if not any(self.volumes.get(each.name, VolumeFacts()).is_disputed for each in service.volumes):
                ready.add(service.name)
        unready = [each for each in self.services if each.name not in ready or self._has_stale_data(each)]
        # Add the running writers that are not part of this import. No stop is printed for them, so their volumes
        # could not be copied.
        unready += (
            each
            for each in self.export.services
            if each not in self.services and each.name in self.swarm.running and _written_volumes(each)
        )
        for one in unready:  # the loop also visits the services that it appends
            unready += (each for each in self.services if each not in unready and _belong_together(one, each))
        return {each.name for each in unready}

    def _has_stale_data(self, service: SwarmService) -> bool:
        """Tell whether a service has a test run here, while its original still writes to the data in the swarm."""
        volumes = [each for each in _written_volumes(service) if is_local(self.export, each)]
        runs_twice = service.name in self.started and service.name in self.swarm.running
        return runs_twice and any((*volumes, *written_folders(self.export, service)))

    def way_back(self, host: str) -> WayBack:
        """Return what undoes the import, and the stop of the services that are ready for it."""
        stopping, live = self.to_stop(ready=True), self.swarm.services

        def must_run_again(service: SwarmService) -> bool:
            now = service if live is None else live.get(service.name)
            if now is None or now.last_run.has_ended or not (service.replicas or service.is_global):
                return False
            # A drain can end a service in the swarm without the stop.
            has_left = service.name in self.started and service.name not in self.swarm.running
            return live is None or now.is_stopped or has_left or service in stopping

        returning = list(filter(must_run_again, self.services))
        copies = list(self._copies_back())
        data_nodes = {
            each.name: {node for mount in each.volumes for node in self._source_nodes(mount.name)}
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

    def _source_nodes(self, volume: str) -> Collection[str]:
        """Name the swarm's nodes whose copies of a volume this import has chosen, or else an earlier one."""
        return (
            self.volumes.get(volume, VolumeFacts()).copies.keys() or self.record.copies.get(volume, {}).keys()
        )

    def _copies_back(self) -> Iterator[tuple[SwarmVolume, str]]:
        """Yield the swarm's volumes to copy back, each with the cluster's node that has the data now.

        Those are the volumes that the cluster may have written. A volume is left out if the swarm's copy may be newer,
        as after a test run.
        """
        names = NodeNames(self.nodes)
        # `started` lacks a service that has run and was removed since, but the receipts of its volumes remain.
        released = {
            name for name, each in self.record.copies.items() if any(one.released for one in each.values())
        }
        written = ((each.name, name) for each in self.services for name in _written_volumes(each))
        for name in sorted(
            {name for service, name in written if service in self.started or name in released}
        ):
            in_swarm = any(
                each.name in self.swarm.running and mount.writes for each, mount in self.export.users(name)
            )
            facts, receipts = self.volumes.get(name, VolumeFacts()), self.record.copies.get(name, {})
            is_of_test_run = facts.problem and any(each.is_for_test_run for each in receipts.values())
            if in_swarm or facts.is_disputed or is_of_test_run:
                continue
            copies = self.export.copies(name)
            moved_to = current_volumes(self.stored, name)
            for node, receipt in receipts.items():
                if node in copies and node in self._source_nodes(name):
                    # The volume may have been moved within the cluster. Only a single copy can be traced.
                    node_id = moved_to[0].home if len(receipts) == len(moved_to) == 1 else receipt.node_id
                    yield copies[node], names.typed(node_id)


def _written_volumes(service: SwarmService) -> set[str]:
    return {each.name for each in service.volumes if each.writes and not each.anonymous}


def _belong_together(one: SwarmService, other: SwarmService) -> bool:
    """Tell whether `other` mounts a volume that `one` writes, or belongs to the same stack."""
    shares = not _written_volumes(one).isdisjoint(each.name for each in other.volumes)
    return shares or bool(one.stack and one.stack == other.stack)
