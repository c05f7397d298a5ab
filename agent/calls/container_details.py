"""Describes a container for people and programs, from what the agent knows of its task and what is on disk. Pure."""

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass

from msgspec.structs import replace

from agent.health.monitor import CompletedCheck
from agent.runtime.runtime import (
    HOST_NETNS,
    ContainerFacts,
    ContainerState,
    Exit,
    KeptContainer,
    MountedPath,
    ObservedContainer,
)
from agent.tasks.lifecycle import Goal
from agent.tasks.node_tasks import NodeTasks
from agent.tasks.one_offs import is_restarting, is_updating
from agent.tasks.task_record import TaskRecord
from covey.errors import InvalidArgument, Unavailable
from covey.model.logs.log_origin import LogOrigin
from covey.model.objects import Revision
from covey.model.one_offs import anonymous_volume_name, exit_code_of
from covey.model.specs import HealthCheck, Mount
from covey.model.states import HealthState, MountKind, TaskState
from covey.v1 import objects_pb2, specs_pb2
from covey.v1.containers_pb2 import (
    ContainerDetails,
    ContainerHealth,
    ContainerMount,
    ContainerPhase,
    HealthResult,
)
from covey.wire.codec import message_fields, to_message

_PHASES = {
    ContainerState.CREATED: ContainerPhase.CONTAINER_PHASE_CREATED,
    ContainerState.RUNNING: ContainerPhase.CONTAINER_PHASE_RUNNING,
    ContainerState.EXITED: ContainerPhase.CONTAINER_PHASE_EXITED,
}


@dataclass(frozen=True, slots=True)
class ContainerDescriber:
    """Describes the containers of these tasks. Credentials for registries are left out."""

    tasks: NodeTasks

    def details(
        self, container: ObservedContainer, record: TaskRecord, facts: ContainerFacts
    ) -> ContainerDetails:
        """Describe a container."""
        revision = self._revision(record, facts.log_origin)
        user = revision.spec.task.container.user
        details = ContainerDetails(
            id=container.id,
            task=message_fields(replace(record.task, status=record.status)),
            revision=message_fields(revision),
            phase=_PHASES[container.state],
            pid=container.pid if container.exit is None else 0,
            image_id=facts.image_id or (record.image.id if record.image is not None else ""),
            created_ns=facts.created_ns,
            started_ns=facts.started_ns,
            argv=facts.args,
            env=facts.env,
            workdir=facts.cwd,
            user=user or (f"{facts.uid}:{facts.gid}" if facts.uid or facts.gid else ""),
            written_bytes=facts.written_bytes,
            total_bytes=facts.total_bytes,
            labels=facts.labels or revision.spec.task.container.labels,
            mounts=container_mounts(container.id, revision, facts),
            exposed_ports=facts.exposed_ports,
            entrypoint=facts.entrypoint,
            hostname=facts.hostname,
            netns="" if record.netns == HOST_NETNS else record.netns,
            health=self._health(record),
        )
        if container.exit is not None:
            details.finished_ns = facts.finished_ns or record.status.at_ns
            details.oom_killed, details.error = container.exit.oom_killed, container.exit.reason
            if container.exit.code is not None:
                details.exit_code = container.exit.code
        self._add_networks(details, record)
        return details

    def of_one_off(
        self,
        kept: KeptContainer,
        record: TaskRecord,
        containers: Mapping[str, ObservedContainer],
        facts: ContainerFacts,
    ) -> ContainerDetails:
        """Describe a one-off task as one container, whatever its runs. `record` is the task that stands for them."""
        id, last, spec = record.task.id, kept.last_run, self._revision(record).spec
        shown, own = ObservedContainer(id, ContainerState.CREATED), containers.get(id)
        if own is not None and own.state is ContainerState.RUNNING:
            shown = own
        elif last is not None:
            exit = last.exit or containers.get(last.container_id, shown).exit or Exit(None)
            shown = ObservedContainer(id, ContainerState.EXITED, exit=exit)
        details = self.details(shown, record, facts)
        details.paused = shown.paused
        details.prepared = own is not None and own.state is ContainerState.CREATED
        details.restarting = shown.exit is not None and is_restarting(record, spec, shown.exit.code)
        details.updating = is_updating(record, spec, self.tasks.assignments) or self._lacks_tables(record)
        details.update_error = record.update_error
        if record.status.state is TaskState.REJECTED and (
            last or record.one_off is None or record.one_off.start > 1
        ):
            details.error, details.exit_code = (
                record.status.err,
                exit_code_of(replace(record.task, status=record.status)),
            )
        # Its end may not be saved yet.
        details.finished_ns = (
            facts.finished_ns if shown.exit is None else max(facts.finished_ns, facts.started_ns)
        )
        if last is None:
            details.ClearField("health")
        elif record.only_shows_health and shown.exit is not None:
            details.health.MergeFrom(ContainerHealth(state="HEALTH_STATE_UNHEALTHY"))
        return details

    def _lacks_tables(self, record: TaskRecord) -> bool:
        networks = self.tasks.assignments.endpoints_by_task.get(record.task.id, {})
        return record.goal < Goal.STOP and not networks.keys() <= self.tasks.ready_networks

    def _revision(self, record: TaskRecord, origin: LogOrigin | None = None) -> Revision:
        """Return what the container was made from, or an empty revision if that is no longer known."""
        assigned, task = self.tasks.assignments, record.task
        revision = self.tasks.revision_of(record) or Revision(id=task.revision_id)
        with suppress(Unavailable, InvalidArgument):  # then it is shown with its templates
            revision = assigned.expanded_revision(task)
        container = replace(revision.spec.task.container, registry_auth=None)
        if origin is not None:  # with the node's default
            container = replace(container, log=origin.log)
        return replace(
            revision, spec=replace(revision.spec, task=replace(revision.spec.task, container=container))
        )

    def _add_networks(self, details: ContainerDetails, record: TaskRecord) -> None:
        assigned = self.tasks.assignments
        for endpoint in assigned.endpoints_by_task.get(record.task.id, {}).values():
            details.endpoints.append(to_message(endpoint, objects_pb2.Endpoint))
            if network := assigned.networks.get(endpoint.network_id):
                details.networks.append(to_message(network, objects_pb2.Network))

    def _health(self, record: TaskRecord) -> ContainerHealth | None:
        """Return the container's health. Its last results are known while it is checked; then why it was unhealthy."""
        check = record.check
        if check is None or record.shown_health is HealthState.NONE:
            return None
        wanted = self._revision(record).spec.task.container.health
        settings = HealthCheck(
            (wanted.test if wanted is not None else ()) or ("CMD", *check.argv),
            check.interval_ms * 1_000_000,
            check.timeout_ms * 1_000_000,
            check.start_period_ms * 1_000_000,
            check.start_interval_ms * 1_000_000,
            check.retries,
        )
        health = ContainerHealth(
            state=f"HEALTH_STATE_{record.shown_health.name}",
            check=to_message(settings, specs_pb2.HealthCheck),
        )
        monitor = self.tasks.checks.monitors.get(record.task.id)
        if monitor is not None:
            health.failures = monitor.failures
            health.results.extend(self._result(each, check.timeout_ms) for each in monitor.recent)
        elif record.unhealthy_reason:
            health.failures = check.retries
            health.results.append(HealthResult(output=record.unhealthy_reason))
        return health

    def _result(self, check: CompletedCheck, timeout_ms: int) -> HealthResult:
        boot_ns = self.tasks.now_ns - self.tasks.now_ms * 1_000_000  # when the monotonic clock was 0
        result, reason = check.result, check.result.reason
        if result.code is None and check.ended_ms - check.started_ms >= timeout_ms:
            reason = f"Health check exceeded timeout ({timeout_ms / 1000:g}s)"
        return HealthResult(
            started_ns=boot_ns + check.started_ms * 1_000_000,
            ended_ns=boot_ns + check.ended_ms * 1_000_000,
            exit_code=result.code,
            output=": ".join(filter(None, (reason, result.output))),
        )


def container_mounts(container_id: str, revision: Revision, facts: ContainerFacts) -> list[ContainerMount]:
    """Return the mounts of the service, and the anonymous volumes of the image. Secrets and configs are none."""
    there = {each.target: each for each in facts.mounts}
    wanted = revision.spec.task.container.mounts
    found = {each.target: _mount(each, there.get(each.target)) for each in wanted}
    for each in facts.mounts:
        name = anonymous_volume_name(revision.service_id, each.target) if revision.spec.one_off else ""
        is_own = f"/{container_id}/volumes/" in each.source  # see `Preparation`
        if name and (is_own or name in each.source):
            mount = found.setdefault(
                each.target, ContainerMount(kind="volume", source=each.source, target=each.target)
            )
            mount.name, mount.anonymous = name, True
        elif is_own:
            found.setdefault(each.target, _anonymous(container_id, each))
    return list(found.values())


def _mount(mount: Mount, there: MountedPath | None) -> ContainerMount:
    """Describe a mount. A socket of the gateway is bound in another way, and shown as the service names it."""
    source = there.source if there is not None else mount.source
    return ContainerMount(
        kind=mount.kind.name.lower(),
        name=mount.source if mount.kind is MountKind.VOLUME else "",
        source="" if mount.kind is MountKind.TMPFS else source,
        target=mount.target,
        read_only=mount.read_only,
        propagation=(mount.propagation or "rprivate") if mount.kind is MountKind.BIND else "",
    )


def _anonymous(container_id: str, there: MountedPath) -> ContainerMount:
    number = there.source.rstrip("/").split("/")[-2]  # .../volumes/NUMBER/data
    return ContainerMount(
        kind="volume", name=f"{container_id}-{number}", source=there.source, target=there.target
    )
