"""Decides which copies of a volume go to which nodes, has them copied, and says what came of it."""

from collections.abc import Collection, Sequence
from dataclasses import replace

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
    """The named volumes of one import. Those that are `kept` are the cluster's, if it has them."""

    def __init__(self, run: ImportRun, kept: Collection[str]) -> None:
        self._run, self._export, self._kept = run, run.export, kept
        self._copier = VolumeCopier(run)
        self._written_elsewhere = dict[str, set[str]]()

    async def bring(self, names: Sequence[str]) -> dict[str, VolumeFacts]:
        """Copy what can be copied now."""
        await self._find_newer_copies([each for each in names if not self._chosen_nodes(each)])
        return {name: await self._facts(name) for name in names}

    async def _find_newer_copies(self, names: Sequence[str]) -> None:
        """Look at the other nodes, too: the swarm may have moved a task since the export, to a copy of its own."""
        for node, host in self._run.hosts.items():
            others = [each for each in names if node not in self._current_nodes(each)]
            try:
                for name in await host.written_since_export(others) if others and host.node.read_at else ():
                    self._written_elsewhere.setdefault(name, set()).add(node)
            except FailedPrecondition as error:
                self._run.tell.warn(f"it is not known whether {node} has newer copies of volumes: {error}")

    async def _facts(self, name: str) -> VolumeFacts:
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
                    f"volume {name} begins empty: the cluster has none, and --use-existing names it"
                )
                return VolumeFacts()
            return VolumeFacts(str(error), is_disputed=isinstance(error, TwoCopiesError))

    async def _existing(self, name: str) -> VolumeFacts | None:
        """Describe the cluster's own volume. An empty one cannot take the place of the swarm's."""
        found = await find_volumes(self._run.cluster.channel, self._run.nodes.values(), name, sizes=True)
        if mounted := frozenset(each.node_id for each in found.volumes if each.options):
            return VolumeFacts(has_files=True, also_on=mounted, is_mounted=True)
        places = await self._run.cluster.list_volume_locations(name)
        filled = {node.id for node, answer in found.answers if name in answer.volumes.used}
        filled |= {each.node_id for each in places if each.used} - {node.id for node, _ in found.answers}
        return VolumeFacts(has_files=True, also_on=frozenset(filled)) if filled else None

    async def _create_mounted(self, counting: Sequence[SwarmVolume]) -> VolumeFacts:
        first, nodes = counting[0], self._run.nodes
        if any(each.options != first.options for each in counting):
            raise FailedPrecondition(
                f"its options differ between {listed([each.node for each in counting])}; choose the one that counts with "
                f"--volume {first.name}=NODE"
            )
        kind = mounted_type(first.options)
        if kind == "none" or is_shared(kind):  # the rule compares the files of a bound folder
            await self._copier.create_mounted(first, list(nodes.values()))
            return VolumeFacts(options=first.options, also_on=frozenset(nodes), is_mounted=True)
        freed = await self._run.freed_hosts(each.node for each in counting)
        if others := [each.node for each in counting if each.node not in freed]:
            raise FailedPrecondition(
                f"it is on the disk {first.options.get('device')} of {listed(others)}; join that host, or give a node "
                f"the disk or a copy of its files by `covey volume create`, and add --use-existing volume:{first.name}"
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
                await self._copier.bring(transfer, survey)
            except StillWrittenError as error:  # another copy may have a problem that outlasts the stop
                facts = replace(facts, problem=str(error), waits_for_stop=True)
        return facts

    def _chosen_nodes(self, name: str) -> list[str]:
        """List the nodes that `--volume` names, or named when the services started."""
        copies = self._export.copies(name)
        receipts = self._run.record.copies.get(name, {}).items()
        return self._run.options.chosen_nodes(name) or [
            node for node, each in receipts if each.released and node in copies
        ]

    def _current_nodes(self, name: str) -> list[str]:
        return self._chosen_nodes(name) or self._export.current_nodes(name)

    def _transfers(self, name: str) -> list[VolumeTransfer]:
        copies, current, targets = self._export.copies(name), self._current_nodes(name), self._run.targets
        if lacking := [
            each for each in (current or self._export.unread_nodes * (not copies)) if each not in copies
        ]:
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
        """Refuse to guess if tasks have had other copies. A task that the swarm has moved may have begun an empty one."""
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
                f"since the export, it was written on {listed(newer)}, and the swarm moves no data; {old}for that on "
                f"{listed(newer)}, {first}add --volume {name}={','.join(newer)}"
            )
        former = {node for each in writers for node in each.former_nodes} & {
            *copies,
            *self._export.unread_nodes,
        }
        if others := sorted(former - {*current}):
            raise FailedPrecondition(
                f"tasks have had it on {listed(others)} and on {listed(current)}, and the swarm moves no data; choose "
                f"with --volume {name}={','.join(others)}, or {exported}"
            )
