"""Tells in Docker's words what happens to the containers of tasks. Pure."""

from dataclasses import dataclass, field

from agent.health.health_checks import ProbeFinished
from agent.tasks.container import image_reference
from agent.tasks.events import ActionFinished, ContainerExited
from agent.tasks.lifecycle import ActionKind, ContainerPhase
from agent.tasks.node_tasks import NodeTasks
from agent.tasks.task_record import TaskRecord
from covey.model.names import container_id, container_name
from covey.model.signals import signal_number
from covey.model.states import HealthState
from covey.model.swarm_labels import swarm_labels

from .node_events import NodeEvents

UNKNOWN_EXIT_CODE = 255
"""What Docker says if nobody saw how a container ended."""


@dataclass(slots=True)
class ContainerObserver:
    """Tells what has become of containers. `observe` is called after the tasks have handled an event."""

    tasks: NodeTasks
    events: NodeEvents
    _health: dict[str, HealthState] = field(default_factory=dict[str, HealthState])

    def take_over(self) -> None:
        """Learn of the containers that the previous agent has left."""
        for record in self.tasks.records.values():
            if record.container is not ContainerPhase.ABSENT:
                self._learn(record)

    def observe(self, event: object) -> None:
        """Publish what an event of the tasks means for a container, if anything."""
        match event:
            case ActionFinished(task_id, kind, _, None):
                self._action_finished(task_id, kind)
            case ContainerExited(task_id, exit):
                if exit.oom_killed:
                    self.events.tell(task_id, "oom")
                code = UNKNOWN_EXIT_CODE if exit.code is None else exit.code
                self.events.tell(task_id, "die", exitCode=str(code))
                record = self.tasks.records.get(task_id)
                if record is not None and record.kill_at_ms:
                    self.events.tell(task_id, "stop")
            case ProbeFinished(task_id):
                self._check_health(task_id)
            case _:
                pass

    def _action_finished(self, task_id: str, kind: ActionKind) -> None:
        record = self.tasks.records.get(task_id)
        match kind:
            case ActionKind.CREATE if record is not None:
                self._learn(record)
                self.events.tell(task_id, "create")
            case ActionKind.START:
                self.events.tell(task_id, "start")
            case ActionKind.SIGNAL if record is not None:
                self.events.tell(task_id, "kill", signal=str(int(signal_number(record.stop_signal))))
            case ActionKind.KILL:
                self.events.tell(task_id, "kill", signal=str(int(signal_number("KILL"))))
            case ActionKind.REMOVE:
                self._health.pop(task_id, None)
                self.events.removed(task_id)
            case _:
                pass

    def _learn(self, record: TaskRecord) -> None:
        task = record.task
        revision = self.tasks.revision_of(record)
        attributes, shown_id = {"name": task.id}, task.id
        if revision is not None:
            shown_id = container_id(revision.spec, task)
            container = revision.spec.task.container
            attributes = {
                **container.labels,
                **swarm_labels(revision.spec, task),
                "image": image_reference(container),
                "name": container_name(revision.spec, task),
            }
        self.events.learn(task.id, attributes, shown_id)
        self._health[task.id] = record.health

    def _check_health(self, task_id: str) -> None:
        record = self.tasks.records.get(task_id)
        if record is not None and record.health is not self._health.get(task_id, HealthState.NONE):
            self._health[task_id] = record.health
            self.events.tell(task_id, f"health_status: {record.health.name.lower()}")
