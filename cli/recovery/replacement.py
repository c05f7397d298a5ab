"""Replaces a lost only server, for `covey cluster recover --to`.

Each phase does what is left of it, by what the host's record and the cluster say. So a second run goes on.
"""

import time
from collections.abc import Sequence
from contextlib import aclosing, suppress
from dataclasses import dataclass, field
from dataclasses import replace as with_fields

from click import echo
from msgspec.structs import replace

from cli.app import SomeFailedError, print_error, print_notes, print_warnings, run
from cli.dependent_restarts import DependentRestarts
from cli.destination_file import DestinationFile
from cli.hosts.installation import cluster_of, install_covey
from cli.hosts.login_address import nat_notes, preferred_address
from cli.hosts.node_return import wait_until_back
from cli.hosts.package_supply import PackageSupply
from cli.hosts.remote_host import RemoteHost
from cli.wait_for import WaitTarget, failures_among
from covey.client.backups import BackupClient
from covey.client.cluster import ClusterClient, connect
from covey.client.cluster_images import ClusterImages
from covey.client.daemon import DaemonInfo
from covey.client.host import Host
from covey.client.remote_address import RemoteAddress
from covey.client.retry import retry_on_conflict
from covey.derived.recovery_plan import RecoveryPlan
from covey.errors import CoveyError, FailedPrecondition, NotFound, Refused
from covey.model.backups import IMAGES, slot_name
from covey.model.names import node_name
from covey.model.networks.encryption import ENCRYPT_COMMAND
from covey.model.objects import Node
from covey.model.routing.address_records import NONE
from covey.model.states import FileKind, NodeState

from . import new_server
from .global_steps import global_steps
from .new_server import RecoveryRecord
from .outcome import RecoveryOutcome, silent_nodes_text
from .pause import confirms_loss, end_pause
from .steps import carry_out
from .switches import services_of


@dataclass(slots=True)
class ServerReplacement:
    """One run of the command. `backup` names the state, if it is not the newest. `user` is as in `Host`."""

    login: RemoteAddress
    destination: DestinationFile
    supply: PackageSupply
    timeout_ns: int
    backup: str = ""
    advertise_address: str = ""
    data_address: str = ""
    btrfs_bytes: int | None = None
    user: str = ""
    _record: RecoveryRecord = field(init=False)

    @property
    def _host(self) -> Host:
        return with_fields(Host.parse(str(self.login)), user=self.user)

    def carry_out(self, *, old_server_gone: bool) -> None:
        """Take all phases. Raises `SomeFailedError` if a service lacks its data, or does not run."""
        remote, is_restored = run(self._examine)
        is_paused = not is_restored or run(self._is_paused)
        resumes = is_paused and confirms_loss(by_flag=old_server_gone)
        if not is_restored:
            run(lambda: self._restore_state(remote))
        elif is_paused:  # the earlier run may not have got so far
            run(lambda: renew_secret(self._host, self.destination))
        run(lambda: self._take_over(remote))
        has_images = run(self._restore_images)
        restarts = DependentRestarts(self._host, spared=False)
        failed = [slot for id in self._record.old_nodes for slot in self._restore_data(id, restarts)]
        if resumes:
            run(lambda: end_pause(self._host))
        with suppress(SomeFailedError), restarts.reporting():  # the outcome judges each service
            pass
        outcome = run(lambda: self._outcome(failed))
        echo(outcome.text(self.login, time.time_ns()))
        if not (outcome.is_whole and has_images):
            raise SomeFailedError
        if not outcome.cluster.is_paused:
            run(lambda: new_server.remove_record(self.login))

    async def _examine(self) -> tuple[RemoteHost, bool]:
        """Refuse a host that is neither empty, nor in this recovery. Tells whether it has the restored state."""
        record = await new_server.read_record(self.login)
        remote = await RemoteHost.inspect(self.login)
        info = await remote.info() if remote.is_active else DaemonInfo()
        self._record = RecoveryRecord(self.destination.repository.shown, self.backup)
        if not (cluster_id := cluster_of(remote, info)):
            await new_server.refuse_volumes(self.login)
            return remote, False
        refusal = FailedPrecondition(
            f"{self.login} is a node of cluster {cluster_id}, so nothing was changed; give --to an empty host. To see "
            f"what this one runs: covey -H {self.login} service ls"
        )
        if record is None or (info.node_id and record.node_id not in ("", info.node_id)):
            raise refusal
        await wait_until_back(self._host, remote, "", self.timeout_ns)
        if not (record.node_id or await self._is_paused()):  # it was created after a run that had failed
            raise refusal
        if record.destination != self._record.destination or self.backup not in ("", record.backup):
            raise FailedPrecondition(
                f"{self.login} is being recovered from {record.backup or 'the newest state'} at {record.destination}; "
                "name the same to go on, or give --to an empty host"
            )
        self._record = record
        echo(f"Going on with the recovery of cluster {cluster_id} on {remote.hostname}")
        return remote, True

    async def _is_paused(self) -> bool:
        async with connect(self._host) as cluster:
            return (await cluster.cluster()).is_paused

    async def _keep(self, record: RecoveryRecord) -> None:
        await new_server.write_record(self.login, record)
        self._record = record

    async def _restore_state(self, remote: RemoteHost) -> None:
        await install_covey(remote, self.supply, [], self.btrfs_bytes, "")
        await self._keep(self._record)
        chosen = "" if remote.own_links in ("0", "1") else preferred_address(remote, encrypt_networks=True)
        options = {
            "--advertise-addr": self.advertise_address or chosen,
            "--data-path-addr": self.data_address,
        }
        echo(f"Restoring the cluster's state on {remote.hostname}, from {self._record.destination}")
        words = [f"{flag}={value}" for flag, value in options.items() if value]
        await new_server.restore_state(self.login, self.destination, self.backup, words)
        await wait_until_back(self._host, remote, "", self.timeout_ns)
        info = await remote.info()
        self.supply.use_cluster(remote.host, info.cluster_id)
        self.supply.keep(remote)
        print_notes(nat_notes(remote, info))
        async with connect(self._host) as cluster:
            is_plain = not (await cluster.cluster()).spec.encrypt_networks
        if is_plain and chosen and not (self.advertise_address or self.data_address):
            print_warnings(
                [
                    f"this cluster does not encrypt its networks, and {chosen} may be public; before you add a host, "
                    f"run `{ENCRYPT_COMMAND}`, or `covey node set-address` with a private address"
                ]
            )

    async def _take_over(self, remote: RemoteHost) -> None:
        """Put the new node in the place of the only old one. Of several, none is given up: it may have newer data."""
        own_id = (await remote.info()).node_id
        async with connect(self._host) as cluster:
            nodes = await cluster.nodes()
            if not self._record.node_id:
                others = tuple(each.id for each in nodes if each.id != own_id)
                await self._keep(replace(self._record, node_id=own_id, old_nodes=others))
            old = [each for each in nodes if each.id in self._record.old_nodes]
            if len(self._record.old_nodes) > 1:
                unheard = (await cluster.cluster()).unheard_nodes
                if silent := [e for e in old if e.id in unheard or e.status.state is not NodeState.READY]:
                    raise FailedPrecondition(silent_nodes_text(self.login, silent, nodes))
                return
            if not old:
                return
            await retry_on_conflict(lambda: _inherit(cluster, own_id, old[0]))
        # No file goes with the node: a service that has no backup still waits for its data.
        async with connect(with_fields(self._host, accepts_risk=True)) as cluster:
            await cluster.remove_node(old[0].id, force=True)
        echo(f"The new node {remote.hostname} has taken the place of {node_name(old[0])}")

    async def _restore_images(self) -> bool:
        """Bring back the images that no node has. After a failure, the services that need none of them still can run."""
        async with connect(self._host) as cluster:
            images = await ClusterImages(cluster.channel).list()
            if all(any(holder.available for holder in each.holders) for each in images):
                return True
            echo("Restoring the cluster's images")
            try:
                async with aclosing(BackupClient(cluster.channel).restore([slot_name(IMAGES)])) as steps:
                    async for step in steps:
                        print_warnings(filter(None, [step.warning]))
                        if step.result:
                            echo(f"Restored {step.result}")
            except Refused as error:
                print_error(error)
                return False
        return True

    async def _plan(self, node_id: str) -> RecoveryPlan:
        """Plan the recovery of an old node. There is none if it has survived, or if nothing is missing from it."""
        async with connect(self._host) as cluster:
            if any(each.id == node_id for each in await cluster.nodes()):
                return RecoveryPlan()
            try:
                plan = await BackupClient(cluster.channel).plan_recovery(node_id)
            except NotFound:
                plan = RecoveryPlan()
            if len(self._record.old_nodes) > 1:
                return plan
            own = await global_steps(cluster, node_id, await cluster.get_node(self._record.node_id))
        return replace(plan, steps=(*own, *(each for each in plan.steps if each.place != node_id)))

    def _restore_data(self, node_id: str, restarts: DependentRestarts) -> Sequence[str]:
        """Do what `covey node recover` does. Returns the slots for which that has failed."""
        plan = run(lambda: self._plan(node_id))
        steps = [each for each in plan.steps if not each.skipped]
        moments = {each.slot: each.backup_at_ns for each in steps}
        moments |= {slot: e.move.equal_at_ns for e in plan.switches if not e.skipped for slot in e.slots}
        if not moments:
            return []
        print_warnings(text for each in steps for text in each.warnings)
        run(lambda: self._keep(replace(self._record, restored_ns=self._record.restored_ns | moments)))
        restarts.begin_now(services_of(list(moments)))
        if failed := run(lambda: carry_out(self._host, plan)):
            restored_ns = {slot: ns for slot, ns in self._record.restored_ns.items() if slot not in failed}
            run(lambda: self._keep(replace(self._record, restored_ns=restored_ns)))
        return failed

    async def _outcome(self, failed: Sequence[str]) -> RecoveryOutcome:
        """Wait for the services that can run, and gather what the table needs."""
        left = [await self._plan(id) for id in self._record.old_nodes]
        async with connect(self._host) as cluster:
            outcome = RecoveryOutcome(
                await cluster.cluster(),
                await cluster.get_node(self._record.node_id),
                await cluster.services(),
                self._record.restored_ns,
                left,
                failed,
            )
        timeout_s = self.timeout_ns / 1e9
        awaited = [WaitTarget(e.service.id, e.service.name, timeout_s=timeout_s) for e in outcome.awaited]
        echo()
        return with_fields(outcome, not_running=await failures_among(self._host, awaited))


async def _inherit(cluster: ClusterClient, node_id: str, old: Node) -> None:
    """Give the new node the labels that constraints may ask for. The old one's stated addresses are not its own."""
    node = await cluster.get_node(node_id)
    spec = replace(
        node.spec,
        labels=old.spec.labels | node.spec.labels,
        routes_denied=old.spec.routes_denied,
        dns_address=NONE if old.spec.dns_address == NONE else node.spec.dns_address,
    )
    if spec != node.spec:
        await cluster.update_node(node.id, node.meta.version, spec, warn=print_warnings)


async def renew_secret(host: Host, destination: DestinationFile) -> None:
    """Give the restored cluster the data that has opened its backups. Its own may have an older password, or keys."""

    async def update() -> None:
        async with connect(host) as cluster:
            secret, _ = await cluster.get_file(FileKind.SECRET, (await cluster.cluster()).backups.secret_id)
            await cluster.update_file(secret.id, secret.meta.version, secret.spec, destination.data)

    try:
        await retry_on_conflict(update)
    except CoveyError as error:
        raise FailedPrecondition(
            f"the cluster is restored, but may have old keys for its backups ({error}); give "
            "it the current ones: covey secret update SECRET FILE"
        ) from error
