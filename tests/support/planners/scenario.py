"""Runs scenario scripts: commands that change a cluster, and a transcript of what its leader commits.

A file is a list of blocks, separated by empty lines. A block is some commands, then `----`, then their expected output
in commit order. `tests/scenarios/rewrite.py` regenerates the output.

    nodes a b c [zone=x]        network back [10.9.0.0/24]      create web replicas=3 image=web:1 ...
    update web image=web:2      scale web 5                     remove web
    down a | up a | drain a [0s] | pause a | activate a | delete a    silence a
    fail web.1 [complete]       break web:2 | lose web:2        run 2s
    leader                      show web                        stop web | start web
    describe a cpus=2 gpu=x,y   keep job:1                      rollback web [2] | resume web
    hold web:2 preparing        release web:2               ask-network back [ingress]
    drop-network back           cut a b           deploy db image=db:2; web depends=db
    condition a exclude         condition a

A network may be `ipv6` or `ipv6-only`. `ask-network` and `drop-network` go through the control API, which may refuse
them. Tasks of an image fail at their start after `break`, and are rejected after `lose`. `cut` is `down` in a mass
silence. `silence` turns an agent's reports off or on. A job's task completes after one second, unless its image was given
to `keep`. `deploy` changes the named services in a stack's file, and deploys all of it. `condition` has a node report one
with that effect, or none.
"""

from collections.abc import Callable, Iterator
from pathlib import Path

from msgspec.structs import replace

from covey.errors import Refused
from covey.model.names import place_name
from covey.model.objects import Endpoint, Network, Node, NodeCondition, Object, Revision, Service, Task
from covey.model.specs import (
    FOREVER_NS,
    ContainerSpec,
    Dependency,
    EndpointSpec,
    GenericResource,
    Mount,
    NetworkAttachmentSpec,
    NetworkSpec,
    PortConfig,
    Resources,
    ServiceSpec,
    SpreadPreference,
)
from covey.model.states import (
    Availability,
    DependencyCondition,
    FailureAction,
    MountKind,
    NodeState,
    PublishMode,
    RestartCondition,
    ServiceModeKind,
    TaskState,
    UpdateOrder,
    UpdateState,
)
from covey.parse.canary import canary
from manager.control.networks import create_network, finish_removal, removal_progress, remove_network
from manager.store.draft import Draft
from manager.store.lookup import find_network
from tests.support.planners.planner_cluster import PlannerCluster
from tests.support.planners.stack_file import StackFile
from tests.support.store import raft_scenario

RULE = "----"
FRESH = ServiceSpec(task=replace(ServiceSpec().task, container=ContainerSpec(image="web:1")))


def rewritten(text: str) -> str:
    """Run a scenario, and return its text with the current output."""
    world = World()
    blocks = []
    for block in text.strip().split("\n\n"):
        script = block.split(f"\n{RULE}", 1)[0]
        outcome = world.play(script)
        blocks.append("\n".join([script, RULE, *outcome]) if RULE in block or outcome else script)
    return "\n\n".join(blocks) + "\n"


def regenerated(path: Path) -> str:
    """Run a scenario file, and return its text with the current output. Raft scenarios have their own commands."""
    play = raft_scenario.rewritten if path.name.startswith("raft_") else rewritten
    return play(path.read_text())


def scenarios() -> list[Path]:
    return sorted((Path(__file__).parents[2] / "scenarios").glob("*.txt"))


class World(PlannerCluster):
    """A cluster that records a transcript of its commits."""

    def __init__(self) -> None:
        self.notes: list[str] = []
        self.numbers: dict[str, int] = {}
        self.slot_names: dict[str, str] = {}  # by task; kept after its revision is deleted
        self.broken: set[str] = set()
        self.lost: set[str] = set()
        self.kept: set[str] = set()
        self.held: dict[str, TaskState] = {}  # by image: the furthest state that its tasks reach
        self.started_ms = 0
        super().__init__(ingress=True)
        self.file = StackFile(self)
        self.fails = self._breaks
        self.finishes = self._completes
        self.holds = self._held
        self.notes.clear()

    def play(self, script: str) -> list[str]:
        self.notes.clear()
        self.started_ms = self.now_ms
        for line in script.splitlines():
            words = line.partition("#")[0].split()
            if words:
                self._do(words[0], words[1:])
                self.plan()
        return list(self.notes)

    def _do(self, verb: str, rest: list[str]) -> None:
        match verb, rest:
            case "nodes", names:
                settings = dict(word.split("=", 1) for word in names if "=" in word)
                cpus = float(settings.pop("cpus", "4"))
                for name in (word for word in names if "=" not in word):
                    self.node(name, cpus=cpus, memory=4 << 30, **settings)
            case "network", [name, *words]:
                spec = network_spec(name, words)
                subnet = next((word for word in words if "/" in word), "")
                self.network(name, subnet, ipv4=spec.ipv4, ipv6=spec.ipv6)
            case "ask-network", [name, *ingress]:
                self._ask(lambda draft: create_network(draft, network_spec(name, ingress), self.rng))
            case "drop-network", [name]:
                self._drop_network(name)
            case "create", [name, *words]:
                self.create(spec_with(replace(FRESH, name=name), words))
            case "update", [name, *words]:
                self.update(f"svc-{name}", lambda spec: spec_with(spec, words), force="force" in words)
            case "deploy", words:
                self._deploy(" ".join(words))
            case "scale", [name, count]:
                self.scale(f"svc-{name}", int(count))
            case "remove", [name]:
                self.remove(f"svc-{name}")
            case "stop" | "start", [name]:
                self.stop(f"svc-{name}", verb == "stop")
            case "down" | "up", [name]:
                self.set_node(name, NodeState.DOWN if verb == "down" else NodeState.READY)
            case "cut", names:
                for name in names:
                    self.set_node(name, NodeState.DOWN, keeps_tasks=True)
            case "drain", [name, deadline]:
                self.set_node(name, None, Availability.DRAIN, float(deadline.removesuffix("s")))
            case "drain" | "pause" | "activate", [name]:
                wanted = {"drain": Availability.DRAIN, "pause": Availability.PAUSE}.get(
                    verb, Availability.ACTIVE
                )
                self.set_node(name, availability=wanted)
            case "delete", [name]:
                self.write(lambda draft: draft.delete(Node, name))
            case "label", [name, *words]:
                self.set_node(name, **dict(word.split("=", 1) for word in words))
            case "describe", [name, *words]:
                self.describe(name, **resources_of(words))
            case "condition", [name, *effects]:
                found = tuple(
                    NodeCondition("trouble", "it is broken", "mend it", effect=each) for each in effects
                )
                self.describe(name, conditions=found)
            case "silence", [name]:
                self.silent ^= {name}
            case "fail", [name, *how]:
                state = TaskState[how[0].upper()] if how else TaskState.FAILED
                self.report(self._task(name), state)
            case "break", [image]:
                self.broken.add(image)
            case "lose", [image]:
                self.lost.add(image)
            case "keep", [image]:
                self.kept.add(image)
            case "hold", [image, state]:
                self.held[image] = TaskState[state.upper()]
            case "release", [image]:
                del self.held[image]
            case "rollback", [name, *number]:
                self.roll_back(f"svc-{name}", int(number[0]) if number else 0)
            case "resume", [name]:
                self.resume(f"svc-{name}")
            case "run", [time]:
                self.run(float(time.removesuffix("s")))
            case "leader", []:
                self.new_leader()
            case "show", [name]:
                self._show(f"svc-{name}")
            case _:
                raise AssertionError(f"no such command: {verb} {' '.join(rest)}")

    def _deploy(self, text: str) -> None:
        for name, *words in (part.split() for part in text.split(";") if part):
            self.file.services[name] = spec_with(
                self.file.services.get(name, replace(FRESH, name=name)), words
            )
        self.notes += [f"warning: {warning}" for warning in self.file.deploy().warnings]

    def _ask(self, change: Callable[[Draft], object]) -> None:
        try:
            self.write(change)
        except Refused as refusal:
            self.notes.append(f"refused: {refusal}")

    def _drop_network(self, name: str) -> None:
        """Remove a network as the server does: mark it, then delete it if nothing uses it."""
        network = find_network(self.tables, name)
        self._ask(lambda draft: remove_network(draft, network.id))
        if (marked := self.tables.get(Network, network.id)) is not None and marked.pending_delete:
            self._ask(lambda draft: finish_removal(draft, network.id))

    def _breaks(self, task: Task) -> TaskState | None:
        """Tasks of a broken image fail at their start; those of a lost image are rejected while preparing."""
        image = self._spec(task).task.container.image
        if image in self.lost and TaskState.ASSIGNED < task.status.state < TaskState.READY:
            return TaskState.REJECTED
        may_run = TaskState.RUNNING <= task.desired_state < TaskState.SHUTDOWN
        starting = task.status.state >= TaskState.READY and may_run
        return TaskState.FAILED if image in self.broken and starting else None

    def _held(self, task: Task, state: TaskState) -> bool:
        furthest = self.held.get(self._spec(task).task.container.image, TaskState.RUNNING)
        return furthest < state < TaskState.COMPLETE

    def _completes(self, task: Task) -> bool:
        ran_ms = self.now_ms - task.status.at_ns // 1_000_000
        return ran_ms >= 1000 and self._spec(task).task.container.image not in self.kept

    def _spec(self, task: Task) -> ServiceSpec:
        revision = self.tables.get(Revision, task.revision_id)
        return revision.spec if revision else FRESH

    def _task(self, name: str) -> Task:
        service, _, slot = name.partition(".")
        return next(t for t in self.live(f"svc-{service}") if self._slot_name(t) == slot)

    def _slot_name(self, task: Task) -> str:
        return place_name(self._spec(task).mode.kind, task)

    # --- the transcript ---

    def deliver_commits(self) -> None:
        for commit in self.undelivered:
            at = f"{(commit.at_ns // 1_000_000 - self.started_ms) / 1000:6.3f}s"
            for change in commit.changes:
                self.notes.extend(f"{at} {note}" for note in self._notes(change.before, change.after))
        super().deliver_commits()

    def _notes(self, before: Object | None, after: Object | None) -> Iterator[str]:
        if isinstance(before, Task) or isinstance(after, Task):
            yield from self._task_notes(before, after)
        elif isinstance(after, Service):
            was = before if isinstance(before, Service) else Service()
            if after.update_status != was.update_status and after.update_status.state is not UpdateState.NONE:
                yield f"{after.name}: {self._with_task_names(after.update_status.message)}"
            if after.allocation_error and after.allocation_error != was.allocation_error:
                yield f"{after.name}: {after.allocation_error}"
            if after.awaited != was.awaited:
                yield f"{after.name}: waits for {', '.join(each.service for each in after.awaited) or 'nothing'}"
            if after.ports != was.ports:
                yield f"{after.name}: publishes {', '.join(map(port_text, after.ports)) or 'nothing'}"
            if after.virtual_ips != was.virtual_ips:
                yield f"{after.name}: virtual IPs {', '.join(ip.address for ip in after.virtual_ips) or 'none'}"
        elif isinstance(before, Service):
            yield f"{before.name}: gone"
        elif isinstance(after, Network) and (not isinstance(before, Network) or before.vni != after.vni):
            if after.vni or after.allocation_error:
                what = f"VNI {after.vni}, {', '.join(s.cidr for s in after.subnets)}"
                yield f"network {after.spec.name}: {after.allocation_error or what}"
        elif isinstance(after, Network) and after.pending_delete:
            yield f"network {after.spec.name}: to be removed, {removal_progress(self.tables, after)}"
        elif isinstance(before, Network) and after is None:
            yield f"network {before.spec.name}: gone"

    def _task_notes(self, before: Object | None, after: Object | None) -> Iterator[str]:
        was = before if isinstance(before, Task) else Task(desired_state=TaskState.NEW)
        if not isinstance(after, Task):
            yield f"{self._name(was)}: forgotten"
            return
        words = []
        if before is None:
            words.append("new")
        if after.node_id != was.node_id and after.status.state >= TaskState.ASSIGNED:
            words.append(f"on {after.node_id}")
        if after.desired_state != was.desired_state:
            words.append(f"to be {after.desired_state.name.lower()}")
        if bool(after.silence) != bool(was.silence) and after.desired_state.wants_up:
            words.append("gets no traffic" if after.silence else "gets traffic again")
        if after.lingers != was.lingers:
            words.append("lingers" if after.lingers else "lingers no more")
        state = after.status.state
        if state != was.status.state and (state is TaskState.RUNNING or state.terminal):
            words.append(state.name.lower())
        if after.status.err and after.status.err != was.status.err:
            words.append(after.status.err)
        if after.status.message != was.status.message and after.status.message.startswith("restarting"):
            words.append(after.status.message)
        if words:
            yield f"{self._name(after)}: {', '.join(words)}"

    def _name(self, task: Task) -> str:
        slot = f"{task.service_id.removeprefix('svc-')}.{self.slot_names.setdefault(task.id, self._slot_name(task))}"
        if task.id not in self.numbers:
            self.numbers[task.id] = 1 + sum(key.startswith(f"{slot} ") for key in self.numbers)
            self.numbers[f"{slot} {task.id}"] = 0
        return f"{slot}#{self.numbers[task.id]}"

    def _with_task_names(self, message: str) -> str:
        """Replace the random task ids in a message by stable names."""
        for task in self.tables.all(Task):
            message = message.replace(task.id, self._name(task))
        return message

    def _show(self, id: str) -> None:
        service, spec = self.service(id), self.revision(id).spec
        self.notes.append(f"{service.name}: revision {self.revision(id).number}, {spec.task.container.image}")
        for task in self.live(id):
            image = self.tables.get(Revision, task.revision_id).spec.task.container.image
            mine = [e for e in self.tables.all(Endpoint) if e.task_id == task.id]
            endpoints = sorted("+".join(e.addresses) for e in mine)
            where = f"{task.node_id or '-'} {task.status.state.name.lower()} {image}"
            self.notes.append(f"  {self._name(task)}: {where} {' '.join(endpoints)}".rstrip())


def port_text(port: PortConfig) -> str:
    return f"{port.published_port}:{port.target_port}/{port.protocol.name.lower()} {port.publish_mode.name.lower()}"


def network_spec(name: str, words: list[str]) -> NetworkSpec:
    ipv6_only = "ipv6-only" in words
    return NetworkSpec(
        name=name, ingress="ingress" in words, ipv4=not ipv6_only, ipv6=ipv6_only or "ipv6" in words
    )


def spec_with(spec: ServiceSpec, words: list[str]) -> ServiceSpec:
    """Apply `key=value` words to a spec."""
    task, mode, update = spec.task, spec.mode, spec.update
    ports, linger_ns, depends_on = spec.endpoint.ports, spec.endpoint.linger_ns, spec.depends_on
    for word in words:
        key, _, value = word.partition("=")
        match key:
            case "image":
                task = replace(task, container=replace(task.container, image=value))
            case "digest":
                task = replace(task, container=replace(task.container, image_digest=f"sha256:{value * 64}"))
            case "replicas":
                mode = replace(mode, replicas=int(value))
            case "mode":
                mode = replace(mode, kind=ServiceModeKind[value.upper().replace("-", "_")])
            case "total":
                mode = replace(mode, total_completions=int(value))
            case "at-once":
                mode = replace(mode, max_concurrent=int(value))
            case "networks":
                task = replace(
                    task, networks=tuple(NetworkAttachmentSpec(f"net-{n}") for n in value.split(","))
                )
            case "network-of":
                task = replace(task, network_of=value)
            case "cpus":
                reservations = Resources(nano_cpus=int(float(value) * 1e9))
                task = replace(task, resources=replace(task.resources, reservations=reservations))
            case "constraint":
                placement = replace(task.placement, constraints=(*task.placement.constraints, value))
                task = replace(task, placement=placement)
            case "spread":
                task = replace(
                    task, placement=replace(task.placement, preferences=(SpreadPreference(value),))
                )
            case "max-per-node":
                task = replace(task, placement=replace(task.placement, max_replicas_per_node=int(value)))
            case "volume":
                mounts = (Mount(MountKind.VOLUME, value, "/data"),)
                task = replace(task, container=replace(task.container, mounts=mounts))
            case "sharing":
                task = replace(task, placement=replace(task.placement, volume_sharing=value))
            case "data-wait":
                wait_ns = FOREVER_NS if value == "forever" else duration_ns(value)
                task = replace(task, placement=replace(task.placement, data_wait_ns=wait_ns))
            case "restart":
                condition = RestartCondition[value.upper().replace("-", "_")]
                task = replace(task, restart=replace(task.restart, condition=condition))
            case "restart-delay":
                task = replace(task, restart=replace(task.restart, delay_ns=duration_ns(value)))
            case "max-attempts":
                task = replace(task, restart=replace(task.restart, max_attempts=int(value)))
            case "publish" | "host-port":
                published, _, target = value.rpartition(":")
                how = PublishMode.HOST if key == "host-port" else PublishMode.INGRESS
                ports = (
                    *ports,
                    PortConfig(target_port=int(target), published_port=int(published or 0), publish_mode=how),
                )
            case "parallelism":
                update = replace(update, parallelism=int(value))
            case "delay":
                update = replace(update, delay_ns=duration_ns(value))
            case "start-deadline":
                update = replace(update, start_deadline_ns=duration_ns(value))
            case "monitor":
                update = replace(update, monitor_ns=duration_ns(value))
            case "order":
                update = replace(update, order=UpdateOrder[value.upper().replace("-", "_")])
            case "action":
                update = replace(update, failure_action=FailureAction[value.upper()])
            case "ratio":
                update = replace(update, max_failure_ratio=float(value))
            case "depends":
                depends_on = tuple(map(dependency, value.split(",")))
            case "label":
                name, _, text = value.partition("=")
                spec = replace(spec, labels={**spec.labels, name: text})
            case "linger":
                linger_ns = duration_ns(value)
            case "canary":
                spec = replace(spec, canary=canary(value))
            case "force":
                pass
            case _:
                raise AssertionError(f"no such setting: {word}")
    return replace(
        spec,
        task=task,
        mode=mode,
        update=update,
        rollback=update,
        endpoint=EndpointSpec(ports=ports, linger_ns=linger_ns),
        depends_on=depends_on,
    )


def dependency(text: str) -> Dependency:
    """Read `db` or `db:healthy`."""
    name, _, condition = text.partition(":")
    conditions = {
        "": DependencyCondition.SERVICE_STARTED,
        "healthy": DependencyCondition.SERVICE_HEALTHY,
        "completed": DependencyCondition.SERVICE_COMPLETED_SUCCESSFULLY,
    }
    return Dependency(name, conditions[condition])


def resources_of(words: list[str]) -> dict[str, object]:
    """Parse a node's resources: `cpus=2`, `memory=4` (GiB), `gpu=x,y` (named), `ssd=3` (counted)."""
    resources: dict[str, object] = {}
    generic: list[GenericResource] = []
    for word in words:
        key, _, value = word.partition("=")
        match key:
            case "cpus":
                resources["nano_cpus"] = int(float(value) * 1e9)
            case "memory":
                resources["memory_bytes"] = int(value) << 30
            case _ if value.isdigit():
                generic.append(GenericResource(key, "", int(value)))
            case _:
                generic.extend(GenericResource(key, name, 1) for name in value.split(","))
    return {**resources, "generic": tuple(generic)} if generic else resources


def duration_ns(text: str) -> int:
    return int(float(text.removesuffix("s")) * 1e9)
