"""Tells in Docker's words what happens to the containers of tasks. Pure."""

from dataclasses import dataclass, field

from agent.health.health_checks import ProbeFinished
from agent.tasks.events import ActionFinished, ContainerExited, ProcessesKilled
from agent.tasks.lifecycle import ActionKind, ContainerPhase
from agent.tasks.node_tasks import NodeTasks
from agent.tasks.task_record import TaskRecord
from covey.model.cluster_images import image_reference
from covey.model.containers.signals import signal_number
from covey.model.containers.swarm_labels import swarm_labels
from covey.model.names import container_id, container_name
from covey.model.networks.predefined import BRIDGE, NETWORKS, NONE
from covey.model.objects import Revision
from covey.model.one_offs import follows_docker
from covey.model.states import HealthState

from .node_events import NodeEvents

UNKNOWN_EXIT_CODE = 255
"""What Docker says if nobody saw how a container ended."""


@dataclass(slots=True)
class ContainerObserver:
    """Tells what has become of containers. `observe` is called after the tasks have handled an event."""

    tasks: NodeTasks
    events: NodeEvents
    _health: dict[str, HealthState] = field(default_factory=dict[str, HealthState])
    _one_offs: dict[str, Revision] = field(default_factory=dict[str, Revision])  # as last told, by service
    # The attributes of the `connect` events of running containers, by task and network.
    _connections: dict[str, dict[str, dict[str, str]]] = field(default_factory=dict)

    def take_over(self) -> None:
        """Learn of the containers that the previous agent has left."""
        for record in self.tasks.records.values():
            if record.container is not ContainerPhase.ABSENT or record.one_off is not None:
                self._learn(record)
            if record.container is ContainerPhase.RUNNING:
                self._connections[record.task.id] = self._connections_of(record)

    def follow(self, revision: Revision) -> None:
        """Publish how a one-off task has been changed, if this is a revision of one."""
        id, spec = revision.service_id, revision.spec
        last = self._one_offs.get(id, revision)
        before, is_reworded = last.spec, last.docker_wording != revision.docker_wording
        if before == spec and not is_reworded:
            return
        for record in self.tasks.records.values():
            if record.task.service_id == id:
                self._learn(record)
        self._one_offs[id] = revision
        if before.name != spec.name:
            self.events.tell(id, "rename", oldName=f"/{before.name}")
        if (
            is_reworded
            or before.task.restart != spec.task.restart
            or before.task.resources != spec.task.resources
        ):
            self.events.tell(id, "update")

    def observe(self, event: object) -> None:
        """Publish what an event of the tasks means for a container, if anything."""
        match event:
            case ActionFinished(task_id, ActionKind.CREATE, _, failure):
                self._created(task_id, has_failed=failure is not None)
            case ActionFinished(task_id, kind, _, None):
                self._action_finished(task_id, kind)
            case ContainerExited(task_id, exit):
                if exit.oom_killed:
                    self.events.tell(task_id, "oom")
                code = UNKNOWN_EXIT_CODE if exit.code is None else exit.code
                self._publish_connections(task_id, None)
                self.events.tell(task_id, "die", exitCode=str(code))
                record = self.tasks.records.get(task_id)
                if record is not None and (record.kill_at_ms or record.action is ActionKind.SIGNAL):
                    self.events.tell(task_id, "stop")
            case ProcessesKilled(task_id) if not self.tasks.has_ended(task_id):
                self.events.tell(task_id, "oom")
            case ProbeFinished(task_id):
                self._check_health(task_id)
            case _:
                pass

    def _created(self, task_id: str, *, has_failed: bool) -> None:
        """A one-off task is created once, even if its command is missing. Each of its runs has a `prepare`."""
        record = self.tasks.records.get(task_id)
        if record is None or (has_failed and record.one_off is None):
            return
        id = record.task.service_id
        is_new = id not in self._one_offs
        self._learn(record)
        if is_new:
            self.events.tell(id if record.one_off else task_id, "create")
        if record.one_off is not None:
            self.events.publish("task", "prepare", id, {})
            present = {each.task.service_id for each in self.tasks.records.values()}
            self._one_offs = {each: last for each, last in self._one_offs.items() if each in present}

    def _action_finished(self, task_id: str, kind: ActionKind) -> None:
        record = self.tasks.records.get(task_id)
        match kind:
            case ActionKind.START:
                self._publish_connections(task_id, record)
                self.events.tell(task_id, "start")
            case ActionKind.UPDATE if task_id in self._connections:
                self._publish_connections(task_id, record)
            case ActionKind.SIGNAL if record is not None:
                self.events.tell(task_id, "kill", signal=str(int(signal_number(record.stop_signal))))
            case ActionKind.KILL:
                self.events.tell(task_id, "kill", signal=str(int(signal_number("KILL"))))
            case ActionKind.REMOVE:
                self._publish_connections(task_id, None)
                self._health.pop(task_id, None)
                self.events.removed(task_id)
            case _:
                pass

    def _publish_connections(self, task_id: str, running: TaskRecord | None) -> None:
        """Publish which networks a container has joined or left. One that has ended leaves all."""
        old, new = self._connections.pop(task_id, {}), dict[str, dict[str, str]]()
        if running is not None:
            new = self._connections[task_id] = self._connections_of(running)
        for action, having, lacking in (("disconnect", old, new), ("connect", new, old)):
            for id in sorted(having.keys() - lacking.keys()):
                self.events.publish("network", action, id, having[id])

    def _connections_of(self, record: TaskRecord) -> dict[str, dict[str, str]]:
        revision = self.tasks.revision_of(record)
        if revision is None or revision.spec.task.network_of:
            return {}
        spec, assigned = revision.spec, self.tasks.assignments
        ids = ({each.target for each in spec.task.networks} or {BRIDGE}) - {NONE}
        overlays = map(assigned.networks.get, assigned.endpoints_by_task.get(record.task.id, {}))
        container = container_id(spec, record.task)
        return {
            each.id: {"container": container, "name": each.spec.name, "type": each.spec.driver}
            for each in (*NETWORKS, *overlays)
            if each is not None and each.id in ids
        }

    def _learn(self, record: TaskRecord) -> None:
        task = record.task
        revision = self.tasks.revision_of(record)
        attributes, shown_id = {"name": task.id}, task.id
        if revision is not None:
            shown_id = container_id(revision.spec, task)
            container, as_sent = revision.spec.task.container, follows_docker(revision.spec)
            attributes = {
                **container.labels,
                **({} if as_sent else swarm_labels(revision.spec, task)),
                "image": container.image if as_sent else image_reference(container),
                "name": container_name(revision.spec, task),
            }
            if record.one_off is not None:
                self._one_offs[shown_id] = revision
                self.events.learn(shown_id, attributes)
        if record.container is not ContainerPhase.ABSENT:
            self.events.learn(task.id, attributes, shown_id)
            self._health[task.id] = record.shown_health

    def _check_health(self, task_id: str) -> None:
        record = self.tasks.records.get(task_id)
        if record is not None and record.shown_health is not self._health.get(task_id, HealthState.NONE):
            self._health[task_id] = record.shown_health
            self.events.tell(task_id, f"health_status: {record.shown_health.name.lower()}")
