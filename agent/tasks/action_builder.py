"""Builds the actions of tasks: fills in everything that is needed to perform them."""

import dataclasses
from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from msgspec.structs import replace

from agent.dns.feed import Resolver
from agent.health.check import check_of, with_early_checks
from agent.network.networks import Sandbox
from covey.model.cluster_images import image_reference
from covey.model.containers.signals import signal_number
from covey.model.one_offs import follows_docker
from covey.model.placement.sidecars import manages_network
from covey.model.stacks import stack_of
from covey.model.states import HealthState, TaskState, UnhealthyAction

from .assignment_cache import REDACTED, AssignmentCache, host_mode_allow_list
from .container import JoinedContainer, build_container, uses_host_network
from .container_files import NodeFacts, build_resolver, own_addresses, with_own_names
from .events import (
    Action,
    AttachNetwork,
    ClosePorts,
    CreateContainer,
    DetachNetwork,
    DrainConnections,
    FetchFiles,
    LimitPorts,
    PullImage,
    RemoveContainer,
    RestoreNetworks,
    SignalContainer,
    StartContainer,
    UpdateContainer,
    UpdateResolver,
)
from .fixed_addresses import held_addresses
from .lifecycle import ActionKind, Goal
from .sidecars import network_holder
from .task_files import container_files, secret_variables, wanted_files
from .task_record import TASK_TABLE_WAIT_MS, TaskRecord
from .volume_exclusion import volume_use


@dataclass(slots=True)
class ActionBuilder:
    """Builds actions from the assignments and from what is known of the task."""

    node: NodeFacts
    assignments: AssignmentCache
    records: Mapping[str, TaskRecord]

    def build(self, record: TaskRecord, kind: ActionKind) -> Action:
        """The action of this kind for a task. Updates the `record` with what the action will change.

        Raises:
            Refused: the task's spec is invalid, so the action can never work.
            Unavailable: something is missing that the managers will send.
        """
        task_id = record.task.id
        match kind:
            case ActionKind.PULL:
                spec = self.assignments.revision_of(record.task).spec.task.container
                record.has_files = bool(wanted_files(spec))
                auth = None if spec.registry_auth == REDACTED else spec.registry_auth
                known = record.one_off.image if record.one_off else None
                return PullImage(
                    task_id, image_reference(spec), auth, spec.pull, spec.image_from_cluster, known
                )
            case ActionKind.ATTACH:
                return self._attach(record)
            case ActionKind.FETCH:
                spec = self.assignments.revision_of(record.task).spec.task.container
                return FetchFiles(task_id, wanted_files(spec))
            case ActionKind.CREATE:
                return self._create(record)
            case ActionKind.UPDATE:
                return self._update(record)
            case ActionKind.START:
                return self._start(record)
            case ActionKind.CLOSE_PORTS:
                return ClosePorts(task_id)
            case ActionKind.DRAIN:
                drain = record.drain
                return DrainConnections(task_id, record.pid, drain.drain_time_ms, drain.withdrawn)
            case ActionKind.SIGNAL:
                return SignalContainer(task_id, kind, signal_number(record.stop_signal))
            case ActionKind.KILL:
                return SignalContainer(task_id, kind, signal_number("KILL"))
            case ActionKind.DETACH:
                return DetachNetwork(task_id)
            case _:
                return RemoveContainer(task_id, record.goal is Goal.REMOVE)

    def _attach(self, record: TaskRecord) -> AttachNetwork:
        sandbox = self.next_sandbox(record)
        # From now on parts of the network may exist. `netns` is set once all of it does.
        record.network_exists = True
        record.netns = ""
        record.awaited_networks = frozenset(a.network.id for a in sandbox.attachments)
        if record.task.owner_id:
            return AttachNetwork(record.task.id, None, self.records[record.task.owner_id].netns)
        return AttachNetwork(record.task.id, None if self.shares_network(record) else sandbox)

    def _start(self, record: TaskRecord) -> StartContainer:
        spec, with_ports = self.assignments.revision_of(record.task).spec, None
        if (
            follows_docker(spec)
            and not self.shares_network(record)
            and self.sandbox(record, complete=False).host_ports
        ):
            with_ports = self.next_sandbox(record)
        if not manages_network(spec.task.container):
            return StartContainer(record.task.id, sandbox=with_ports)
        holder = network_holder(record, self.records)
        holder.self_managed = True
        holder.sandbox = holder.sandbox and dataclasses.replace(holder.sandbox, self_managed=True)
        return StartContainer(record.task.id, holder.task.id, with_ports)

    def _joined(self, record: TaskRecord) -> JoinedContainer | None:
        if not record.task.owner_id:
            return None
        owner, holder = self.records[record.task.owner_id], network_holder(record, self.records).task
        spec = self.assignments.revision_of(owner.task).spec.task.container
        return JoinedContainer(spec, owner.pid, holder, self.assignments.expanded_revision(holder))

    def _create(self, record: TaskRecord) -> CreateContainer:
        revision = self.assignments.expanded_revision(record.task)
        sandbox = self.sandbox(record)
        resolver = self.resolver(record, sandbox)
        assert record.image is not None, "the image is pulled before"
        addresses = own_addresses(sandbox, record.gateway_addresses)
        container = build_container(
            record.task,
            revision,
            self.node,
            record.image,
            addresses,
            record.netns,
            resolver,
            self._joined(record),
        )
        if record.files:
            spec, facts = revision.spec.task.container, None
            if any(file.templated for file in record.files):
                facts = self.assignments.template_facts(record.task)
            container = replace(
                container,
                files=container_files(spec, record.files, facts),
                secret_variables=secret_variables(spec, record.files, facts),
            )
        declared = len(container.mounts) > len(container.spec.mounts)
        record.status = replace(record.status, image_volumes=declared)
        record.stop_signal = container.stop_signal
        record.volumes = volume_use(record.task, self.assignments.revision_of(record.task).spec, revision)
        check = check_of(revision.spec.task.container.health, record.image.config)
        if check is not None and revision.spec.task.unhealthy_action is UnhealthyAction.KEEP:
            check = replace(check, keeps_unhealthy=True)
        record.check = None if check is None else with_early_checks(check, revision.spec)
        record.health = HealthState.NONE if record.check is None else HealthState.STARTING
        if record.one_off is not None:
            record.one_off = replace(record.one_off, limits=container.resources)
            if follows_docker(revision.spec):
                record.one_off = replace(record.one_off, health=record.health)
                record.check, record.health = check, HealthState.NONE
        return CreateContainer(record.task.id, container, resolver)

    def _update(self, record: TaskRecord) -> UpdateContainer:
        record.outdated = False
        task, before = self.assignments.revision_of(record.task).spec.task, record.sandbox
        sandbox = self.next_sandbox(record, complete=False)
        assert record.one_off is not None, "only one-off tasks are updated"
        limits = None if task.resources.limits == record.one_off.limits else task.resources.limits
        record.one_off = replace(record.one_off, limits=task.resources.limits)
        changed = None if sandbox == before or self.shares_network(record) else sandbox
        return UpdateContainer(
            record.task.id, limits, changed, self.resolver(record, sandbox), task.container.hosts, self.node
        )

    def next_sandbox(self, record: TaskRecord, *, complete: bool = True) -> Sandbox:
        """As `sandbox`, for networks that are about to be built. A one-off task keeps the names of its interfaces."""
        sandbox = self.sandbox(record, complete=complete)
        record.addresses = held_addresses(each.endpoint for each in sandbox.attachments)
        if record.one_off is not None:
            record.one_off = replace(record.one_off, places=sandbox.places_after(record.one_off.places))
            sandbox = record.sandbox = dataclasses.replace(sandbox, places=record.one_off.places)
        return sandbox

    def sandbox(self, record: TaskRecord, *, complete: bool = True) -> Sandbox:
        """The task's networks. With `complete` False, those that the managers have sent so far."""
        revision = self.assignments.revision_of(record.task)
        sandbox = self.assignments.sandbox(record.task, revision, complete=complete)
        if follows_docker(revision.spec) and record.status.state < TaskState.STARTING:
            sandbox = dataclasses.replace(sandbox, host_ports=())  # another container may still have them
        return dataclasses.replace(sandbox, self_managed=True) if record.self_managed else sandbox

    def shares_network(self, record: TaskRecord) -> bool:
        """Whether the task's container is in the network namespace of its node, or of another task."""
        return bool(record.task.owner_id) or uses_host_network(self.assignments.revision_of(record.task))

    def restore_networks(self, now_ms: int) -> RestoreNetworks:
        """The networks that the tasks have from before a restart of the agent."""
        own = [
            each for each in self.records.values() if each.network_exists and not self.shares_network(each)
        ]
        sandboxes = tuple(self._restored_sandbox(record, now_ms) for record in own)
        resolvers = tuple(filter(None, map(self.resolver, own, sandboxes)))
        return RestoreNetworks(tuple(self.assignments.networks.values()), sandboxes, resolvers)

    def _restored_sandbox(self, record: TaskRecord, now_ms: int) -> Sandbox:
        """A task that is to stop gets no published ports."""
        sandbox = self.next_sandbox(record, complete=False)
        record.awaited_networks = frozenset(attachment.network.id for attachment in sandbox.attachments)
        record.start_deadline_ms = now_ms + TASK_TABLE_WAIT_MS
        drains = record.goal >= Goal.STOP and record.drain.drain_time_ms
        record.allow_from, record.closed = sandbox.allow_from, sandbox.closed
        return dataclasses.replace(sandbox, host_ports=()) if drains else sandbox

    def port_limits(self, record: TaskRecord) -> Iterator[LimitPorts]:
        """Tell the networks if who may connect has changed. While it is being attached, that has to wait."""
        revision = self.assignments.revisions.get(record.task.revision_id)
        if revision is None or not record.network_exists or record.action is ActionKind.ATTACH:
            return
        wanted = host_mode_allow_list(revision), record.task.unloaded
        if wanted != (record.allow_from, record.closed):
            record.allow_from, record.closed = wanted
            yield LimitPorts(record.task.id, *wanted)

    def resolver_updates(self) -> Iterator[UpdateResolver]:
        """Give the node's name servers to the containers that use them."""
        for record in self.records.values():
            if record.goal < Goal.STOP and record.network_exists and record.netns:
                resolver = self.resolver(record, self.sandbox(record, complete=False))
                if resolver is not None and any(each.from_node for each in resolver.upstreams):
                    yield UpdateResolver(resolver)

    def resolver(self, record: TaskRecord, sandbox: Sandbox) -> Resolver | None:
        """The DNS resolver of the task's container; None if it uses the node's own name servers, or none."""
        if sandbox.loopback_only or self.shares_network(record):
            return None
        revision = self.assignments.revision_of(record.task)
        resolver = build_resolver(sandbox, record.netns, revision.spec.task.container, self.node)
        if stack := stack_of(revision.spec.labels):
            resolver = replace(resolver, stack=stack)
        return with_own_names(resolver, sandbox, revision, self.node)


def awaits_credentials(assignments: AssignmentCache, record: TaskRecord) -> bool:
    """Whether the registry credentials of the task's image are missing.

    They are never on disk, and come with the next session.
    """
    revision = assignments.revisions.get(record.task.revision_id)
    return revision is not None and revision.spec.task.container.registry_auth == REDACTED
