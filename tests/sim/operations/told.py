"""What the operator believes of each service. It follows from what was typed and answered, by the rules of the docs."""

from collections.abc import Callable
from dataclasses import dataclass, field
from dataclasses import replace as replace_told

from msgspec.structs import replace

from covey.model.objects import Revision, Service, StoredFile, Task
from covey.model.specs import ServiceSpec
from covey.model.states import HealthState, TaskState
from covey.model.updates.stable_revision import stable_revision
from manager.store.view import BY_NAME, BY_SERVICE, View
from tests.sim.operations.stack import image_of


@dataclass
class Typed:
    """A command that the managers have accepted.

    `specs` are those that it sent, by name. `number` is its number, if it has one: of replicas, a revision or a
    version. `then` is called when it has taken effect.
    """

    verb: str
    name: str = ""
    specs: dict[str, ServiceSpec] = field(default_factory=dict)
    number: int = 0
    then: Callable[[], None] = lambda: None
    is_interrupted: bool = False


AUTOMATIC = Typed("nothing")
"""Stands for the command if the leader has changed a service by itself."""


@dataclass(frozen=True)
class Told:
    """One service.

    `asked` is what `inspect` shows. While it `is_on_trial`, `stable` is the service; it is None if
    the trial began amid a rollout that is not of a promoted revision (`rolls_out_promoted`).
    `replicas` is None while the autoscaler chooses. `at_promotion` is the number
    that a promotion brings. `accepted` are the images that have been the service's own.
    """

    id: str
    asked: ServiceSpec
    revision: int = 0
    is_on_trial: bool = False
    stable: ServiceSpec | None = None
    replicas: int | None = None
    at_promotion: int | None = None
    stopped: bool = False
    rolls_out_promoted: bool = False
    accepted: frozenset[str] = frozenset()

    @property
    def name(self) -> str:
        return self.asked.name

    @property
    def serving(self) -> ServiceSpec | None:
        """The spec whose ports, routes and names count."""
        return self.stable if self.is_on_trial else self.asked


def find_service(view: View, name: str) -> Service | None:
    """Find a service that is not being removed."""
    return next((each for each in view.find(Service, BY_NAME, name) if not each.pending_delete), None)


def secret_named(view: View, name: str) -> StoredFile:
    return next(each for each in view.all(StoredFile) if each.spec.name == name)


def inspect(view: View, service: Service) -> Revision:
    """Return the revision that was last asked for."""
    return view.get(Revision, service.revision_id)


def wanted_tasks(view: View, told: Told) -> list[Task]:
    """List the tasks of a service that are meant to run."""
    return [task for task in view.find(Task, BY_SERVICE, told.id) if task.desired_state.wants_up]


def serves(view: View, task: Task) -> bool:
    """Whether a task gets requests of its service. A preview gets none."""
    if task.status.state is not TaskState.RUNNING or task.status.health is HealthState.UNHEALTHY:
        return False
    canary = view.get(Revision, task.revision_id).spec.canary if task.canary else None
    return task.desired_state.wants_up and not task.silence and not (canary and canary.preview)


def after(before: Told | None, typed: Typed, view: View, service: Service) -> Told:
    """Return what the operator believes after a command, or after the leader has changed a service."""
    revision, is_on_trial = inspect(view, service), service.trial is not None and not service.trial.promoted
    asked = revision.spec
    if before is None:
        number = None if asked.autoscale else asked.mode.replicas
        before = Told(service.id, asked, replicas=number)
    # A held update has replaced no task. It has no trial if no task was healthy when it came, but nobody promoted it.
    is_rolling = service.update_status.state.in_progress and not service.hold
    rolls_out = not is_on_trial and asked.canary is not None and is_rolling
    now = replace_told(
        before, asked=asked, revision=revision.number, is_on_trial=is_on_trial, rolls_out_promoted=rolls_out
    )
    if is_on_trial and not before.is_on_trial:
        shown = view.get(Revision, service.trial.stable_revision_id).spec
        is_last = before.rolls_out_promoted or _tasks_of(shown) == _tasks_of(before.asked)
        now = replace_told(now, stable=before.asked if is_last else None, at_promotion=before.replicas)
    if not is_on_trial:
        now = replace_told(now, stable=None, accepted=now.accepted | {image_of(asked)})
    if typed.verb in ("stop", "start") and typed.name == now.name:
        now = replace_told(now, stopped=typed.verb == "stop")
    return _with_replicas(before, now, typed, stable_revision(view, service).spec)


def _with_replicas(before: Told, now: Told, typed: Typed, listed: ServiceSpec) -> Told:
    """Apply the rules for the number of replicas. `listed` is what `service ls` shows, if `stable` is unknown."""
    sent, number, later = typed.specs.get(now.name), now.replicas, now.at_promotion
    scales_itself = any(spec.autoscale for spec in (now.asked, now.stable) if spec is not None)
    if typed.verb == "scale" and typed.name == now.name:
        number = later = typed.number
    elif typed.verb == "stack rollback" and now.revision != before.revision and not before.is_on_trial:
        number = later = now.asked.mode.replicas  # it also takes back the number that the deploy set
    elif typed.verb == "deploy" and sent.autoscale and before.asked.autoscale and before.replicas == 0:
        pass  # no deploy ends a suspension of autoscaling
    elif sent is not None:
        later = sent.mode.replicas
        if not now.is_on_trial or before.replicas == 0 or _differ_in_number_only(before.asked, now.asked):
            number = later
    elif before.is_on_trial and not now.is_on_trial and now.revision == before.revision:
        number = None if before.replicas is None else later  # the autoscaler's number outlasts the promotion
    is_unknown = now.is_on_trial and now.stable is None and (before.replicas is None or listed.autoscale)
    if (scales_itself or is_unknown) and number != 0:
        number = None
    elif number is None and not now.is_on_trial:
        number = now.asked.mode.replicas  # where the autoscaler has left it
    return replace_told(now, replicas=number, at_promotion=later)


def _tasks_of(spec: ServiceSpec) -> object:
    """Return what running tasks cannot change."""
    networks = [each.target for each in spec.task.networks]
    is_published = bool(spec.endpoint.ports or spec.endpoint.routes)
    return spec.task.container, spec.task.force_update, networks, is_published


def _differ_in_number_only(one: ServiceSpec, other: ServiceSpec) -> bool:
    return one != other and replace(one, mode=other.mode) == other
