"""A simulated host: its images and containers, on virtual time.

An image's name selects its behavior: `good:3` runs until it is stopped, `crash:1` exits soon after its start. Every
start and exit is reported to `world.containers`, independently of what agents and managers believe.
"""

from collections.abc import Callable, Collection
from contextlib import suppress
from dataclasses import dataclass
from ipaddress import IPv4Address
from random import Random
from typing import TYPE_CHECKING

from agent.health.health_checks import Probe, ProbeFinished
from agent.images.images import ImageConfig, ImageHealthcheck, LocalImage
from agent.network.networks import Listener, Sandbox
from agent.runtime.runtime import ContainerState, ExecResult, Exit, ObservedContainer
from agent.tasks import events as task_events
from agent.tasks.events import ActionFailure, FailureKind
from agent.tasks.io.action_runner import _to_failure
from agent.tasks.lifecycle import ActionKind
from agent.tasks.task_files import FetchedFile
from agent.volumes.node_volumes import User, volume_names
from covey.errors import CoveyError, Unavailable
from covey.model.objects import MountInspection
from covey.model.stacks import NAMESPACE_LABEL
from manager.control.files.references import fetch_content
from tests.fakes.fake_volume_disk import FakeVolumeDisk
from tests.sim import volume_invariants
from tests.sim.containers import served_target

if TYPE_CHECKING:
    from tests.sim.world import World

OPEN_PORTS = (80, 8000)  # of every image
_KILL = 9
_ACTION_MS = (2.0, 30.0)  # the duration of an ordinary action


@dataclass(frozen=True)
class ImageBehavior:
    """How an image behaves. Times are drawn from a range; probabilities apply to each container."""

    pull_ms: tuple[float, float] = (20.0, 600.0)
    absent: bool = False  # the registry has no such image
    pull_fails: float = 0.0  # probability that a pull fails with a retryable error
    fails: float = 0.0
    fails_ms: tuple[float, float] = (20.0, 900.0)  # after its start
    exits_after_ms: tuple[float, float] | None = None  # it exits after this time, with code 0 unless it fails
    ignores_signal: float = 0.0  # probability that it ignores the stop signal
    stops_ms: tuple[float, float] = (2.0, 300.0)
    has_health_check: bool = False  # it has a health check
    healthy_after_ms: tuple[float, float] = (0.0, 700.0)  # from start to healthy
    start_period_s: int = 1
    turns_unhealthy: float = 0.0
    unhealthy_after_ms: tuple[float, float] = (1_000.0, 6_000.0)  # from start to unhealthy
    volumes: tuple[str, ...] = ()  # the paths that it declares as volumes
    listens_after_ms: float = 0.0
    program: str = "run"  # its default command


BEHAVIORS = {
    "good": ImageBehavior(),
    "slow-pull": ImageBehavior(pull_ms=(1_000.0, 5_000.0), pull_fails=0.3),
    "crash": ImageBehavior(fails=1.0),
    "flaky": ImageBehavior(fails=0.3, fails_ms=(100.0, 8_000.0)),
    "late-crash": ImageBehavior(fails=1.0, fails_ms=(11_000.0, 13_000.0)),
    "errors": ImageBehavior(),  # it answers requests with errors
    "slow-start": ImageBehavior(
        has_health_check=True, healthy_after_ms=(24_000.0, 27_000.0), start_period_s=30
    ),
    "slow-listen": ImageBehavior(listens_after_ms=8_000.0),
    "absent": ImageBehavior(absent=True),
    "healthy": ImageBehavior(has_health_check=True),
    "unhealthy": ImageBehavior(has_health_check=True, healthy_after_ms=(1e9, 1e9)),
    "degrading": ImageBehavior(has_health_check=True, turns_unhealthy=0.3),
    "slow-stop": ImageBehavior(ignores_signal=0.5, stops_ms=(200.0, 1_500.0)),
    "with-volume": ImageBehavior(volumes=("/files",)),
    "postgres": ImageBehavior(program="postgres"),
    "store": ImageBehavior(program="postgres"),
    "job": ImageBehavior(exits_after_ms=(100.0, 3_000.0)),
    "flaky-job": ImageBehavior(exits_after_ms=(100.0, 2_000.0), fails=0.3),
}


def behavior_of(image: str) -> ImageBehavior:
    """Look up an image's behavior by its name. No image has the tag `absent`."""
    name, _, tag = image.rpartition("/")[2].partition(":")
    return BEHAVIORS[tag if tag == "absent" else name]


@dataclass
class Container:
    """One container."""

    id: str
    image: str
    secrets: list[bytes]
    program: str
    volumes: Collection[str] = ()
    state: ContainerState = ContainerState.CREATED
    exit: Exit | None = None
    ignores_signal: bool = False
    has_conmon: bool = True
    listens_from_ms: float = 0.0
    healthy_from_ms: float = 0.0
    healthy_until_ms: float = 1e12


def _config(behavior: ImageBehavior) -> ImageConfig:
    check = ImageHealthcheck(
        test=("CMD", "check"),
        interval_ns=300_000_000,
        start_period_ns=behavior.start_period_s * 1_000_000_000,
        start_interval_ns=min(behavior.start_period_s, 10) * 100_000_000,
        retries=2,
    )
    return ImageConfig(
        cmd=(behavior.program,),
        healthcheck=check if behavior.has_health_check else None,
        volumes=behavior.volumes,
    )


class Host:
    """Carries out the agent's actions, like `agent/tasks/io/action_runner.py`. Containers survive agent restarts."""

    def __init__(self, world: "World", name: str, disk: FakeVolumeDisk) -> None:
        self.world, self.name = world, name
        self.rng = Random(f"{world.seed} host {name}")
        self.containers: dict[str, Container] = {}
        self.disk = disk
        self.sandboxes: dict[str, Sandbox | None] = {}  # by task, as they were last built
        self.pulled: set[str] = set()
        self.cancelled: set[str] = set()  # tasks whose pull was cancelled
        self.in_progress: dict[str, task_events.Action] = {}
        self.incarnation = 0

    def observed(self) -> tuple[ObservedContainer, ...]:
        """Return the containers that a restarted agent finds."""
        return tuple(
            ObservedContainer(each.id, each.state, 100, each.exit)
            for _, each in sorted(self.containers.items())
        )

    def power_off(self) -> None:
        """Kill all containers; their exit codes are lost."""
        self.incarnation += 1
        for container in self.containers.values():
            if container.state is ContainerState.RUNNING:
                self.world.containers.on_exit(self.name, container.id, None)
            if container.state is not ContainerState.EXITED:
                container.state = ContainerState.EXITED
                container.exit = Exit(None, reason="the host restarted")

    def _after(self, bounds: tuple[float, float], callback: Callable[[], None]) -> None:
        """Schedule a callback, which a power loss cancels."""
        incarnation = self.incarnation
        self.world.clock.after(
            self.rng.uniform(*bounds), lambda: callback() if incarnation == self.incarnation else None
        )

    # --- the agent's actions ---

    def perform(
        self, action: task_events.Action, kind: object, report: Callable[[task_events.Event], None]
    ) -> None:
        """Carry out an action after a delay, and report its result once."""

        def done(result: task_events.ActionResult = None, failure: ActionFailure | None = None) -> None:
            report(task_events.ActionFinished(action.task_id, kind, result, failure))  # type: ignore[arg-type]

        if isinstance(action, task_events.PullImage):
            self._pull(action, done)
            return

        self.in_progress[action.task_id] = action

        def carry_out() -> None:
            if self.in_progress.get(action.task_id) is action:
                del self.in_progress[action.task_id]
                try:
                    done(self._do(action))
                except CoveyError as error:
                    done(failure=_to_failure(error, kind))

        self._after(self._duration_of(action), carry_out)

    def _duration_of(self, action: task_events.Action) -> tuple[float, float]:
        if isinstance(action, task_events.DrainConnections):
            busy_ms = min(action.drain_time_ms, self.rng.choice((0.0, 0.0, 400.0, 5_000.0)))
            return busy_ms, busy_ms + _ACTION_MS[1]
        return _ACTION_MS

    def probe(self, probe: Probe, report: Callable[[task_events.Event], None]) -> None:
        """Run a health check in a container."""

        def answer() -> None:
            container, now_ms = self.containers.get(probe.task_id), self.world.clock.now_ms
            if container is None or container.state is not ContainerState.RUNNING:
                report(ProbeFinished(probe.task_id, None, "there is no such container"))
                return
            healthy = container.healthy_from_ms <= now_ms < container.healthy_until_ms
            report(
                ProbeFinished(probe.task_id, ExecResult(0 if healthy else 1, "" if healthy else "unhealthy"))
            )

        self._after(_ACTION_MS, answer)

    def listeners(self, task_id: str) -> tuple[Listener, ...]:
        """Return the sockets on which a container listens now."""
        container = self.containers.get(task_id)
        listens = container is not None and container.listens_from_ms <= self.world.clock.now_ms
        return tuple(Listener(IPv4Address(0), port) for port in OPEN_PORTS if listens)

    def inspect(
        self, inspect: task_events.InspectVolumes, report: Callable[[task_events.Event], None]
    ) -> None:
        """Search the volumes of a container for a database."""
        container = self.containers.get(inspect.task_id)
        if container is not None and container.state is not ContainerState.EXITED:
            result = self._inspection(container, inspect.use)
        else:
            result = task_events.VolumesInspected(inspect.task_id, error="it has just ended")
        self.world.clock.after(_ACTION_MS[1], lambda: report(result))

    def _inspection(self, container: Container, use: task_events.VolumeUse) -> task_events.VolumesInspected:
        """Return what `agent/tasks/io/database_scan.py` would find."""
        held = self.world.database_targets(container.id)
        locations = tuple(f"/{each}" for each in use.targets.values())
        is_program = container.program == "postgres"
        server = task_events.ServerFiles(
            "" if use.is_exclusive else "PostgreSQL",
            locations and (f"/{use.targets[served_target(list(use.targets), held)]}",),
            has_files=bool(held),
            is_declared=use.is_declared,
            is_running=is_program and container.state is ContainerState.RUNNING,
        )
        inspection = MountInspection(
            database_targets=held,
            runs_server=is_program and bool(held),
            shared_targets=tuple(path for path, name in use.targets.items() if self.world.is_on_server(name)),
            unwritten_targets=self.world.agent(self.name).volumes.scan(container.id),
        )
        servers = (server,) if is_program or use.is_declared else ()
        return task_events.VolumesInspected(
            container.id, "PostgreSQL" * bool(held), "", inspection, locations, servers
        )

    def on_agent_crash(self) -> None:
        """Complete or drop each action in progress, at random."""
        in_progress, self.in_progress = self.in_progress, {}
        for action in in_progress.values():
            if self.rng.random() < 0.5 and not isinstance(action, task_events.FetchFiles):
                with suppress(CoveyError):
                    self._do(action)

    def _pull(self, action: task_events.PullImage, done: Callable[..., None]) -> None:
        behavior = behavior_of(action.reference)
        self.cancelled.discard(action.task_id)
        bounds = _ACTION_MS if action.reference in self.pulled else behavior.pull_ms

        def arrive() -> None:
            if action.task_id in self.cancelled:
                return
            if behavior.absent:
                done(failure=ActionFailure(FailureKind.FATAL, f"no such image: {action.reference}"))
            elif action.reference not in self.pulled and self.rng.random() < behavior.pull_fails:
                done(failure=ActionFailure(FailureKind.TRANSIENT, "the registry does not answer"))
            else:
                self.pulled.add(action.reference)
                done(LocalImage(action.reference, (action.reference,), _config(behavior)))

        self._after(bounds, arrive)

    def cancel(self, task_id: str, report: Callable[[task_events.Event], None]) -> None:
        """Cancel a task's image pull, fetch of secrets, or connection draining."""
        kinds = {task_events.DrainConnections: ActionKind.DRAIN, task_events.FetchFiles: ActionKind.FETCH}
        kind = kinds.get(type(self.in_progress.pop(task_id, None)), ActionKind.PULL)
        self.cancelled.add(task_id)
        failure = ActionFailure(FailureKind.TRANSIENT, f"{kind} was cancelled")
        self._after((0.1, 1.0), lambda: report(task_events.ActionFinished(task_id, kind, None, failure)))

    def _do(self, action: task_events.Action) -> task_events.ActionResult:
        id = action.task_id
        match action:
            case task_events.AttachNetwork(_, sandbox):
                self.sandboxes[id] = sandbox
                return task_events.AttachedNetwork(f"/netns/{id}")
            case task_events.FetchFiles():
                return self._fetch(action)
            case task_events.CreateContainer(_, spec):
                self._discard(id)
                values = [each.value.encode() for each in spec.secret_variables]
                self._mount(spec)
                self.containers[id] = Container(
                    id,
                    spec.layers[0],
                    [f.data for f in spec.files] + values,
                    spec.args[0],
                    volume_names(spec.mounts),
                )
                return 100
            case task_events.StartContainer():
                self._start(self.containers[id])
                return 100
            case task_events.SignalContainer(_, _, number):
                self._signal(id, number)
            case task_events.RemoveContainer():
                self._discard(id)
            case _:
                pass
        return None

    def _mount(self, container: User) -> None:
        """Give a container its volumes. Raises if it has to wait."""
        spec = self.world.history.revisions[self.world.history.tasks[container.id].revision_id].spec
        self.disk.told.require_known(container.volume_ids)
        for name in volume_names(container.mounts):
            stack, has_standby = spec.labels.get(NAMESPACE_LABEL, ""), bool(spec.standby_ns)
            self.disk.mount(name, has_standby=has_standby, volume_ids=container.volume_ids, stack=stack)

    def has_mounted(self, volume: str) -> bool:
        """Tell whether a container that has not ended has a volume."""
        return any(
            volume in e.volumes and e.state is not ContainerState.EXITED for e in self.containers.values()
        )

    def _fetch(self, action: task_events.FetchFiles) -> tuple[FetchedFile, ...]:
        """Ask the manager of the session, then the others, as `agent/tasks/io/file_fetcher.py` does."""
        network, stream = self.world.network, self.world.agent(self.name).stream
        managers = sorted(
            self.rng.sample(list(self.world.managers.values()), len(self.world.managers)),
            key=lambda manager: stream is None or manager is not stream.manager,
        )
        for manager in managers:
            reachable = network.is_up(self.name, manager.name) and network.is_up(manager.name, self.name)
            if not manager.is_member or not reachable:
                continue
            return tuple(
                FetchedFile(
                    each.file_id,
                    each.version,
                    fetch_content(manager.tables, self.name, action.task_id, each.file_id, each.version)[1],
                )
                for each in action.files
            )
        raise Unavailable("no manager answers")

    def watch(self, task_id: str, report: Callable[[task_events.Event], None]) -> None:
        """Report once when the container has exited, and once if it has lost its conmon before."""
        monitored, volumes = True, self.world.agent(self.name).volumes

        def poll() -> None:
            nonlocal monitored
            container = self.containers.get(task_id)
            if container is None:
                return
            if container.exit is not None:
                if self.world.agent(self.name).volumes is volumes:
                    report(task_events.ContainerExited(task_id, container.exit, volumes.scan_ended(task_id)))
                return
            if monitored and not container.has_conmon:
                monitored = False
                report(task_events.MonitorEnded(task_id))
            self._after(self.world.periods.exit_poll_ms, poll)

        self._after((0.0, 1.0), poll)

    # --- containers ---

    def _start(self, container: Container) -> None:
        assert container.state is ContainerState.CREATED, (
            f"{container.id} is started in state {container.state}"
        )
        container.state = ContainerState.RUNNING
        volume_invariants.check_start(self.world.history.tasks[container.id], container.volumes, self.disk)
        self.world.containers.on_start(self.name, container.id, container.secrets)
        behavior = behavior_of(container.image)
        container.ignores_signal = self.rng.random() < behavior.ignores_signal
        now_ms = self.world.clock.now_ms
        container.listens_from_ms = now_ms + behavior.listens_after_ms
        container.healthy_from_ms = now_ms + self.rng.uniform(*behavior.healthy_after_ms)
        if self.rng.random() < behavior.turns_unhealthy:
            container.healthy_until_ms = now_ms + self.rng.uniform(*behavior.unhealthy_after_ms)
        if self.rng.random() < behavior.fails:
            self._after(behavior.fails_ms, lambda: self._exit(container, 1))
        elif behavior.exits_after_ms is not None:
            self._after(behavior.exits_after_ms, lambda: self._exit(container, 0))

    def _signal(self, id: str, number: int) -> None:
        container = self.containers.get(id)
        if container is None or container.state is not ContainerState.RUNNING:
            self.world.containers.on_late_stop_signal(id)
            return
        if number == _KILL:
            self._exit(container, 137)
            return
        self.world.containers.on_stop_signal(self.name, id)
        if not container.ignores_signal:
            self._after(behavior_of(container.image).stops_ms, lambda: self._exit(container, 143))

    def _exit(self, container: Container, code: int) -> None:
        if container.state is ContainerState.RUNNING and self.containers.get(container.id) is container:
            known = code if container.has_conmon else None
            container.state, container.exit = ContainerState.EXITED, Exit(known)
            self.world.containers.on_exit(self.name, container.id, known)

    def _discard(self, id: str) -> None:
        container = self.containers.pop(id, None)
        if container is not None and container.state is ContainerState.RUNNING:
            self.world.containers.on_exit(self.name, id, 137)
        if container is not None and any(
            e.retirement for name in container.volumes for e in self.disk.told.named(name)
        ):
            self.disk.on_change()

    def remove_orphans(self, ids: tuple[str, ...]) -> None:
        """Remove containers that belong to no task."""
        for id in ids:
            self._after(_ACTION_MS, lambda id=id: self._discard(id))  # type: ignore[misc]
