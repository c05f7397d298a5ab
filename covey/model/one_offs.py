"""One-off tasks, as `covey run` makes them: services with `spec.one_off`, whose single task is made by a request.

The task is first prepared (`Service.unstarted`), so that its caller can attach to it, and then started. Without a restart
policy, nothing but another request ever gives the service a task. One with `auto_remove` is removed when it has ended;
if it is `Service.leased`, when its caller removes it or stops renewing the lease.

Its files belong to the service: its node keeps them while it is assigned any task of it, also one that has ended.
It has its ports from its start until it has `Service.ended`.

What users see of such a *single container*:

* Its name has up to 253 letters, digits, dots, `-` and `_`. DNS prefers a `SERVICE.NETWORK` name or an alias that
  equals it. It is not in DNS if it begins with `tasks.`, has the form of a task's name, or has a part that is empty or
  longer than 63 characters.
* `rename`, `update`, `network connect` and `network disconnect` restart nothing, survive restarts, and are undone if
  the node cannot apply them. It keeps its image, and the versions of its secrets.
* While it has a named volume, `volume move`, `volume use` and `volume rm --force` are refused, even if it is stopped.
* `cp` works while it is stopped, but tmpfs mounts are then empty and read-only. `start` fails while its node is down,
  drained or paused.
* A created or exited one allows `start` and `rm`; a running, restarting or paused one `stop` and `docker kill`; a
  running one also `pause`, and a paused one `unpause`. `rm --force` and `covey service rm` work in every state. A prune
  skips one that was started meanwhile.
* If it returns to a node, it gets the files that it left there.
* After a restore of the cluster, its files go to the trash on nodes where the backup does not list it. So one that has
  changed nodes continues with its older files, and one that was removed comes back without files.
* With `--like`, `--no-privileged`, `--pid private` and `--ipc private` turn inherited access off; devices and networks
  cannot be removed. A deploy of its stack leaves it alone, even with `--prune`.
"""

from collections.abc import Iterable
from enum import StrEnum
from hashlib import sha256
from random import Random

from msgspec.structs import replace

from covey import limits
from covey.errors import AlreadyExists, FailedPrecondition
from covey.ids import new_id

from .names import node_name
from .networks import predefined
from .networks.fixed_addresses import without_address
from .objects import Node, Service, Task
from .reasons import TaskReason
from .released_texts import task_reason
from .specs import (
    HealthCheck,
    NetworkAttachmentSpec,
    OneOff,
    Placement,
    ResourceRequirements,
    RestartPolicy,
    ServiceMode,
    ServiceSpec,
    TaskSpec,
)
from .stacks import NAMESPACE_LABEL, stack_of
from .states import Availability, NodeState, RestartCondition, ServiceModeKind, TaskState

NOT_RUN, NOT_EXECUTABLE, NO_COMMAND = 125, 126, 127
"""Docker's exit codes for a fault that is not the command's, a command that cannot be run, and one that is not there."""

_NEVER = RestartPolicy(RestartCondition.NONE)
_SUFFIX_CHARS = 6
_DOCKER_RESTART_DELAY_NS = 100_000_000
_ONLY_BRIDGE = (NetworkAttachmentSpec(predefined.BRIDGE),)
_NO_NETWORK = (NetworkAttachmentSpec(predefined.NONE),)
_EXIT_CODES: dict[str, int] = {
    TaskReason.COMMAND_NOT_EXECUTABLE: NOT_EXECUTABLE,
    TaskReason.COMMAND_NOT_FOUND: NO_COMMAND,
}


class OneOffState(StrEnum):
    """The state of a one-off task, in Docker's words."""

    CREATED = "created"
    RUNNING = "running"
    RESTARTING = "restarting"
    PAUSED = "paused"
    EXITED = "exited"

    @property
    def is_active(self) -> bool:
        """Whether it has been started, and has not ended for good."""
        return self not in (OneOffState.CREATED, OneOffState.EXITED)


def mode_for(restart: RestartPolicy) -> ServiceMode:
    """Return the mode of a new one-off task: a job, unless it is restarted after a success, too. It never changes."""
    if restart.condition is RestartCondition.ANY:
        return ServiceMode()
    return ServiceMode(ServiceModeKind.REPLICATED_JOB)


def as_one_off(
    spec: ServiceSpec,
    *,
    auto_remove: bool = False,
    restart: RestartPolicy | None = None,
    as_docker: bool = False,
) -> ServiceSpec:
    """Return the spec of a one-off task. Without `restart`, it starts at most once.

    Unless it is `as_docker`, the image's health check is off: it is about the image's own command, and a task that
    fails it is stopped.
    """
    container = spec.task.container
    if not as_docker:
        container = replace(container, health=container.health or HealthCheck(test=("NONE",)))
    spec = replace(
        spec,
        task=replace(spec.task, container=container),
        mode=mode_for(restart or _NEVER),
        endpoint=replace(spec.endpoint, drain_ns=0, linger_ns=0),
        depends_on=(),
        one_off=OneOff(auto_remove, as_docker),
    )
    return with_restart(spec, restart)


def follows_docker(spec: ServiceSpec) -> bool:
    """Tell whether Docker's rules hold for a task's health, names and restarts, and not those of services."""
    return spec.one_off is not None and spec.one_off.as_docker


def with_restart(spec: ServiceSpec, restart: RestartPolicy | None) -> ServiceSpec:
    """Return the spec of a one-off task with another restart policy, or with none."""
    if restart is not None and follows_docker(spec):
        restart = replace(restart, delay_ns=_DOCKER_RESTART_DELAY_NS)
    return replace(spec, task=replace(spec.task, restart=restart or _NEVER))


def connected(
    spec: ServiceSpec, network: NetworkAttachmentSpec, name: str, *, runs: bool = True
) -> ServiceSpec:
    """Return the spec of a one-off task with one more network, which is given by its id and has this `name`.

    If it has that network already, it gets the new aliases, unless it `runs`.
    """
    present = () if spec.task.networks == _NO_NETWORK else spec.task.networks or _ONLY_BRIDGE
    if runs and any(each.target == network.target for each in present):
        raise AlreadyExists(
            f"endpoint with name {spec.name} already exists in network {name}; for other settings, disconnect it first"
        )
    by_id = {each.target: each for each in (*present, network)}
    return replace(spec, task=replace(spec.task, networks=tuple(by_id.values())))


def disconnected(spec: ServiceSpec, network_id: str, name: str) -> ServiceSpec:
    """Return the spec of a one-off task without a network. Without any, it is on `none`."""
    present = spec.task.networks or _ONLY_BRIDGE
    rest = tuple(each for each in present if each.target != network_id)
    if rest == present:
        raise FailedPrecondition(f"container {spec.name} is not connected to network {name}")
    return replace(spec, task=replace(spec.task, networks=rest or _NO_NETWORK))


def anonymous_volume_name(service_id: str, target: str) -> str:
    """Return the name of a one-off task's anonymous volume. It is as random as the id, and the same at each start."""
    return sha256(f"{service_id}:{target.rstrip('/')}".encode()).hexdigest()


def starts_once(spec: ServiceSpec) -> bool:
    """Tell whether a spec is that of a one-off task which is never restarted."""
    return spec.one_off is not None and spec.task.restart.condition is RestartCondition.NONE


def on_node(spec: ServiceSpec, node_id: str) -> ServiceSpec:
    """Return a spec whose tasks run on one node only."""
    placement = spec.task.placement
    placement = replace(placement, constraints=(*placement.constraints, f"node.id=={node_id}"))
    return replace(spec, task=replace(spec.task, placement=placement))


def like(spec: ServiceSpec, *, mounts: bool = False) -> ServiceSpec:
    """Return a nameless spec whose container is like those of a service, on its networks and in its stack.

    It has nothing by which requests find the service: no aliases, fixed addresses, ports, or labels, which proxies read,
    and no host name, which DNS answers. Nor does it reserve what the service's own tasks occupy.
    """
    task, stack = spec.task, stack_of(spec.labels)
    container = replace(
        task.container, hostname="", labels={}, health=None, tty=False, open_stdin=False, stdin_once=False
    )
    return ServiceSpec(
        labels={NAMESPACE_LABEL: stack} if stack else {},
        task=TaskSpec(
            network_of=task.network_of,
            container=container if mounts else replace(container, mounts=()),
            resources=ResourceRequirements(limits=task.resources.limits),
            placement=Placement(constraints=task.placement.constraints, platforms=task.placement.platforms),
            networks=tuple(replace(without_address(each), aliases=()) for each in task.networks),
        ),
    )


def generated_name(base: str, rng: Random) -> str:
    """Return a name for a one-off task that nobody has named: `alpine-k3x9qa`."""
    return f"{base[: limits.name_length_chars_max - _SUFFIX_CHARS - 1]}-{new_id(rng)[:_SUFFIX_CHARS]}"


def newest_task(tasks: Iterable[Task]) -> Task | None:
    """Return the task of a one-off task's service that came last."""
    return max(tasks, key=lambda task: (task.meta.created_at_ns, task.meta.version), default=None)


def deciding_task(tasks: Iterable[Task]) -> Task | None:
    """Return the task that has a one-off's state: the newest, unless that was cancelled before it had a node."""
    tasks = list(tasks)
    return newest_task(t for t in tasks if t.node_id or not t.status.state.terminal) or newest_task(tasks)


def may_have_files(task: Task) -> bool:
    """Tell whether the node of a task may have made a container for it."""
    state = task.status.state
    return bool(task.node_id) and state >= TaskState.READY and state is not TaskState.REJECTED


def node_with_files(tasks: Iterable[Task]) -> str:
    """Return the id of the node that has the files of a one-off task; empty if none has any yet."""
    last = newest_task(filter(may_have_files, tasks))
    return "" if last is None else last.node_id


def check_takes_tasks(node: Node, name: str) -> None:
    """Raise `FailedPrecondition` if the node with the files of a one-off task cannot start it now."""
    where = f"the files of {name} are on node {node_name(node)}"
    if node.status.state is NodeState.DOWN:
        raise FailedPrecondition(
            f"{where}, which is down; start it when the node is back, or recreate it without them (`covey rm -f {name}`, "
            "`covey run`). If that host has left the cluster, the files are in its trash (`covey trash ls`)"
        )
    if node.spec.availability is not Availability.ACTIVE:
        raise FailedPrecondition(
            f"{where}, which does not accept tasks; use `covey node update --availability "
            f"active {node_name(node)}` first"
        )


def is_over(service: Service, spec: ServiceSpec, tasks: Iterable[Task]) -> bool:
    """Tell whether a one-off task has ended and has no restart coming. `Service.ended` says so a moment later."""
    is_final = spec.one_off is not None and (service.stopped or starts_once(spec))
    return is_final and all(task.status.state.terminal for task in tasks)


def policy_restarts(policy: RestartPolicy, restarts: int, *, failed: bool) -> bool:
    """Tell whether a policy restarts a one-off task that has exited, after so many earlier `restarts`."""
    applies = policy.condition is RestartCondition.ANY or (
        failed and policy.condition is RestartCondition.ON_FAILURE
    )
    return applies and not 0 < policy.max_attempts <= restarts


def one_off_state(service: Service, task: Task, policy: RestartPolicy = _NEVER) -> OneOffState:
    """Return the state of a one-off task with this restart policy. `task` is its `deciding_task`."""
    state = task.status.state
    if state.terminal:
        unhandled = task.desired_state.wants_up and not (
            service.unstarted or service.stopped or service.ended
        )
        restarts = unhandled and policy_restarts(
            policy, task.restarts, failed=state is not TaskState.COMPLETE
        )
        return OneOffState.RESTARTING if restarts else OneOffState.EXITED
    if service.unstarted and state < TaskState.STARTING:  # a restored cluster may have forgotten the start
        return OneOffState.CREATED
    if task.status.paused:
        return OneOffState.PAUSED
    waits = state < TaskState.STARTING and task.desired_state < TaskState.RUNNING
    return OneOffState.RESTARTING if waits else OneOffState.RUNNING


def has_run(task: Task) -> bool:
    """Tell whether the command of a task is known to have been started."""
    status = task.status
    return status.state is TaskState.RUNNING or status.exit_code is not None


def exit_code_of(task: Task) -> int:
    """Return the exit code of an ended task's command; Docker's code for the reason if there is none."""
    status = task.status
    return _EXIT_CODES.get(task_reason(status), NOT_RUN) if status.exit_code is None else status.exit_code


def why_ended(task: Task) -> str:
    """Say what an ended task's exit code does not; empty if its command has simply exited."""
    status = task.status
    if status.exit_code is not None:
        return "" if task_reason(status) == TaskReason.EXITED else status.err
    if status.state is TaskState.SHUTDOWN and not status.err:
        return "it was stopped, or its node was drained, lost or restarted"
    # The runtime knows a container by the id of its task, and users by that of its service.
    return status.err.replace(f"container {task.id}", f"container {task.service_id}") or status.message
