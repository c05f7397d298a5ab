"""Decides which copies of a volume go to which nodes, has them copied, and says what came of it."""

from collections.abc import Collection, Sequence
from dataclasses import replace

from covey.client.stored_volumes import volumes_named
from covey.client.volumes import find_volumes
from covey.errors import CoveyError, FailedPrecondition
from covey.model.names import listed, node_name
from covey.model.volumes import is_shared, mounted_type

from ..exported import SwarmVolume
from ..start_rule import VolumeFacts
from .import_run import ImportRun
from .record_store import ConcurrentImportError
from .volume_copier import StillWrittenError, TwoCopiesError, VolumeCopier, VolumeTransfer


class _NotExportedError(FailedPrecondition):
    """The export has not read the node that has a volume."""


class VolumeImport:
    """Imports the named volumes.

    `kept` are the volumes that `--use-existing` names. If the cluster has such a volume, the swarm's is not copied.
    """

    def __init__(self, run: ImportRun, kept: Collection[str]) -> None:
        self._run, self._export, self._kept = run, run.export, kept
        self._copier = VolumeCopier(run)
        self._written_elsewhere = dict[str, set[str]]()  # by volume: the nodes that may have a newer copy

    async def copy_all(self, names: Sequence[str]) -> dict[str, VolumeFacts]:
        """Copy the volumes that can be copied now, and return the state of each, by name."""
        await self._find_newer_copies([each for each in names if not self._chosen_nodes(each)])
        return {name: await self._import_volume(name) for name in names}

    async def _find_newer_copies(self, names: Sequence[str]) -> None:
        """Find the volumes that were written since the export on other nodes than those that the export names.

        The swarm may have moved a task to such a node, where it has written to another copy.
        """
        for node, host in self._run.hosts.items():
            others = [each for each in names if node not in self._current_nodes(each)]
            try:
                for name in await host.written_since_export(others) if others and host.node.read_at else ():
                    self._written_elsewhere.setdefault(name, set()).add(node)
            except FailedPrecondition as error:
                self._run.tell.warn(f"it is not known whether {node} has newer copies of volumes: {error}")

    async def _import_volume(self, name: str) -> VolumeFacts:
        """Keep, create or copy one volume. An error becomes the `problem` of the result, and the import goes on."""
        try:
            if name in self._kept and (found := await self._existing(name)):
                return found
            copies, current = self._export.copies(name), self._current_nodes(name)
            if foreign := next((each for each in copies.values() if each.driver != "local"), None):
                raise FailedPrecondition(
                    f"Covey has no driver {foreign.driver}; create the volume with options that mount its files, or fill "
                    f"it with `covey volume restore`, and add --use-existing volume:{name}"
                )
            counting = [each for node, each in copies.items() if node in (current or copies)]
            if any(each.options for each in counting):
                return await self._create_mounted(counting)
            return await self._copy(self._transfers(name))
        except ConcurrentImportError:
            raise
        except CoveyError as error:
            if name in self._kept and isinstance(error, _NotExportedError):
                self._run.tell.warn(
                    f"volume {name} starts empty: the cluster has none, and --use-existing names it"
                )
                return VolumeFacts()
            return VolumeFacts(str(error), is_disputed=isinstance(error, TwoCopiesError))

    async def _existing(self, name: str) -> VolumeFacts | None:
        """Describe the cluster's own volume. None if it is missing or empty, and so cannot replace the swarm's."""
        found = await find_volumes(self._run.cluster.channel, self._run.nodes.values(), name, sizes=True)
        if mounted := frozenset(each.node_id for each in found.volumes if each.options):
            return VolumeFacts(has_files=True, also_on=mounted, is_mounted=True)
        known = await volumes_named(self._run.cluster, name)
        filled = {node.id for node, answer in found.answers if name in answer.volumes.used}
        # For a node that has not answered, the managers' last knowledge counts.
        filled |= {each.home for each in known if each.is_written} - {node.id for node, _ in found.answers}
        return VolumeFacts(has_files=True, also_on=frozenset(filled)) if filled else None

    async def _create_mounted(self, counting: Sequence[SwarmVolume]) -> VolumeFacts:
        """Create a volume whose options mount something. `counting` are its current copies. No files are copied.

        A bound folder, a file server or a file system in memory is set up on all nodes. A local disk is set up only on
        the same hosts, which must have joined the cluster.
        """
        first, nodes = counting[0], self._run.nodes
        if any(each.options != first.options for each in counting):
            raise FailedPrecondition(
                f"its options differ between {listed([each.node for each in counting])}; "
                f"choose which to use with --volume {first.name}=NODE"
            )
        kind = mounted_type(first.options)
        if kind == "none" or is_shared(kind):  # "none" is a bound folder; `start_rule` compares its files
            await self._copier.create_mounted(first, list(nodes.values()))
            return VolumeFacts(options=first.options, also_on=frozenset(nodes), is_mounted=True)
        freed = await self._run.freed_hosts(each.node for each in counting)
        if others := [each.node for each in counting if each.node not in freed]:
            raise FailedPrecondition(
                f"it is on the disk {first.options.get('device')} of {listed(others)}; join "
                "that host, or give a node the disk or a copy of its files with `covey volume "
                f"create`, and add --use-existing volume:{first.name}"
            )
        await self._copier.create_mounted(first, [nodes[id] for id in freed.values()])
        return VolumeFacts(
            has_files=True, options=first.options, also_on=frozenset(freed.values()), is_mounted=True
        )

    async def _copy(self, transfers: Sequence[VolumeTransfer]) -> VolumeFacts:
        facts = VolumeFacts(
            copies={each.volume.node: each.target for each in transfers}, options={} if transfers else None
        )
        for transfer in transfers:
            survey = await transfer.source.survey(transfer.volume.path)
            facts = replace(facts, has_files=facts.has_files or bool(survey.files))
            try:
                await self._copier.ensure_copied(transfer, survey)
            except StillWrittenError as error:  # go on: another copy may fail for a lasting reason
                facts = replace(facts, problem=str(error), waits_for_stop=True)
        return facts

    def _chosen_nodes(self, name: str) -> list[str]:
        """List the nodes that `--volume` names, or else those whose copies an import has started services on."""
        copies = self._export.copies(name)
        receipts = self._run.record.copies.get(name, {}).items()
        return self._run.options.chosen_nodes(name) or [
            node for node, each in receipts if each.released and node in copies
        ]

    def _current_nodes(self, name: str) -> list[str]:
        return self._chosen_nodes(name) or self._export.current_nodes(name)

    def _transfers(self, name: str) -> list[VolumeTransfer]:
        """Pair each current copy of a volume with its node in the cluster. Raises an error if that is not possible."""
        copies, current, targets = self._export.copies(name), self._current_nodes(name), self._run.targets
        # If neither a task nor a copy is known, the volume may be on a node that the export has not read.
        expected = current or ([] if copies else self._export.unread_nodes)
        if lacking := [each for each in expected if each not in copies]:
            raise _NotExportedError(
                f"the export does not say where it is on {listed(lacking)}; import an earlier export that has that node, "
                "or export again while its Docker runs. If it is lost, `covey service start` starts a service without it"
            )
        if not self._chosen_nodes(name):
            self._check_unambiguous(name, current)
        writers = sorted(
            {each.name for each, mount in self._export.users(name) if mount.writes} & self._run.swarm.running
        )
        transfers = list[VolumeTransfer]()
        for node in current:
            if (target := targets.get(node)) is None:
                raise FailedPrecondition(
                    f"the cluster has no node {node}; join that host, or use --to {node}=NODE"
                )
            if any(each.target.id == target.id for each in transfers):
                raise FailedPrecondition(
                    f"two of its copies would go to node {node_name(target)}; change --to, or use --volume {name}=NODE"
                )
            transfers.append(VolumeTransfer(copies[node], self._run.hosts[node], target, writers))
        return transfers

    def _check_unambiguous(self, name: str, current: Sequence[str]) -> None:
        """Raise an error if tasks have had other copies than the `current` ones; the user must choose with `--volume`.

        The newest copy need not be the right one: a task that the swarm has moved may have begun with an empty volume.
        """
        copies, users = self._export.copies(name), self._export.users(name)
        if copies and not current:
            raise FailedPrecondition(
                f"{', '.join(copies)} have it; choose the copy with --volume {name}=NODE"
            )
        writers = [each for each, mount in users if mount.writes] or [each for each, _ in users]
        live = filter(None, ((self._run.swarm.services or {}).get(each.name) for each in writers))
        since = {
            node for each in live for mount in each.volumes if mount.name == name for node in mount.nodes
        }
        exported = f"--volume {name}={','.join(current)}"
        if newer := sorted((since | self._written_elsewhere.get(name, set())) - {*current}):
            old = f"for the copy on {listed(current)}, add {exported}; " if current else ""
            first = "" if copies.keys() >= {*newer} else "export again, and "
            raise FailedPrecondition(
                f"since the export, it was written on {listed(newer)}, and Swarm does not synchronize "
                f"volumes; {old}for that on {listed(newer)}, {first}add --volume {name}={','.join(newer)}"
            )
        former = {node for each in writers for node in each.former_nodes} & {
            *copies,
            *self._export.unread_nodes,
        }
        if others := sorted(former - {*current}):
            raise FailedPrecondition(
                f"tasks have used it on {listed(others)} and on {listed(current)}, and Swarm does not "
                f"synchronize volumes; choose with --volume {name}={','.join(others)}, or {exported}"
            )
