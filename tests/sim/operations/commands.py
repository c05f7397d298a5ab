"""The operator's commands about stacks, services, nodes and secrets.

Each does in a draft what the command line and the managers' server do, and returns what was typed; None if there is
nothing to type it for. A refusal is an answer like any other.
"""

from typing import TYPE_CHECKING

from msgspec.structs import replace

from covey.model import one_offs
from covey.model.objects import Node, Release, Revision, Service
from covey.model.services.replicas import scale_spec
from covey.model.specs import ServiceSpec
from covey.model.states import Availability, ServiceModeKind
from covey.model.updates.stable_revision import stable_revision
from covey.validation.validate import check_service
from manager.control import nodes, services
from manager.control.files.changes import update_file
from manager.control.one_offs import changes as one_off_changes
from manager.control.one_offs import updates as one_off_updates
from manager.control.rebalancing import request_rebalance
from manager.control.services.changes import promote_service
from manager.control.stacks.deploy import WantedStack, deploy_stack
from manager.control.stacks.follow_ups import store_follow_up
from manager.control.stacks.rollback import roll_back_stack
from manager.releases.records import record_image_changes
from manager.store.draft import Draft
from manager.store.view import BY_SERVICE
from tests.sim.operations import stack
from tests.sim.operations.told import Typed, inspect, secret_named

if TYPE_CHECKING:
    from tests.sim.operations.operator import Operator

_AUTHOR = "operator"


def _checked(spec: ServiceSpec) -> ServiceSpec:
    check_service(spec, 4789, 2377)
    return spec


# --- stacks ---


def deploy(operator: "Operator", draft: Draft) -> Typed:
    """Edit the stack file, and deploy it."""
    for name, spec in operator.file.items():
        if operator.rng.random() < 0.75:
            operator.file[name] = stack.edited(operator.rng, spec)
    return deploy_again(operator, draft)


def deploy_again(operator: "Operator", draft: Draft, *, rolls_back: bool = False) -> Typed:
    """Deploy the stack file as it is."""
    specs = dict(operator.file)
    wanted = WantedStack(stack.STACK, services=tuple(map(_checked, specs.values())), members=frozenset(specs))
    done = deploy_stack(draft, wanted, operator.rng, operator.now_ns, _AUTHOR)
    if rolls_back:
        store_follow_up(draft, stack.STACK, [done], ())
    return Typed("deploy", specs=specs)


def roll_back_deploy(operator: "Operator", draft: Draft) -> Typed:
    """`covey stack rollback`; now and then `--to` a release."""
    numbers = sorted({each.number for each in draft.all(Release)})
    to = operator.rng.choice(numbers) if numbers and operator.rng.random() < 0.3 else 0
    roll_back_stack(draft, stack.STACK, operator.rng, operator.now_ns, _AUTHOR, to=to)
    return Typed("stack rollback", number=to)


def release(operator: "Operator", draft: Draft) -> Typed:
    """Deploy new images for all services. In most releases, one of them is broken."""
    broken = operator.rng.choice([*operator.file, ""])
    for name, spec in operator.file.items():
        operator.file[name] = (stack.bad_image if name == broken else stack.good_image)(operator.rng, spec)
    return deploy_again(operator, draft)


# --- services ---


def send_update(
    operator: "Operator", draft: Draft, service: Service, spec: ServiceSpec, **options: bool
) -> None:
    version = service.meta.version
    services.update_service(
        draft, service.id, version, _checked(spec), operator.rng, author=_AUTHOR, **options
    )
    record_image_changes(draft, operator.now_ns)


def update(operator: "Operator", draft: Draft) -> Typed | None:
    if (service := operator.choose(draft)) is None:
        return None
    spec = stack.edited(operator.rng, inspect(draft, service).spec)
    send_update(operator, draft, service, spec)
    return Typed("update", service.name, {service.name: spec})


def restart(operator: "Operator", draft: Draft) -> Typed | None:
    """Replace all tasks, or run a job by hand."""
    if (service := operator.choose(draft, lambda service, _: not service.stopped)) is None:
        return None
    send_update(operator, draft, service, inspect(draft, service).spec, force=True)
    return Typed("restart", service.name)


def scale(operator: "Operator", draft: Draft) -> Typed | None:
    service = operator.choose(draft, lambda _, spec: spec.mode.kind is ServiceModeKind.REPLICATED)
    if service is None:
        return None
    present, stable = inspect(draft, service).spec, stable_revision(draft, service).spec
    number = operator.rng.choice((0, 1, 1) if stack.volume_of(present) else (0, 1, 2, 2, 3, 4))
    spec = replace(present, mode=scale_spec(stable, number).mode)
    if service.hold is None or (spec, spec.mode) != (present, stable.mode):
        send_update(operator, draft, service, spec, scale=True)
    return Typed("scale", service.name, number=number)


def bring_back_owner(operator: "Operator", draft: Draft) -> Typed | None:
    """Deploy again if a sidecar waits for an owner that was removed, or scaled to 0."""
    told = operator.world.told
    owners = filter(None, (each.asked.task.network_of for each in told.values()))
    is_missed = any(name not in told or told[name].replicas == 0 for name in owners)
    return deploy_again(operator, draft) if is_missed else None


def promote(operator: "Operator", draft: Draft) -> Typed | None:
    if (service := operator.choose(draft, lambda service, _: service.trial is not None)) is None:
        return None
    force = operator.world.faults_stopped or operator.rng.random() < 0.1
    promote_service(draft, service.id, operator.now_ns, force=force)
    return Typed("promote", service.name)


def roll_back(operator: "Operator", draft: Draft) -> Typed | None:
    """Roll back; now and then `--to` a revision."""
    if (service := operator.choose(draft)) is None:
        return None
    rng, numbers = operator.rng, sorted(each.number for each in draft.find(Revision, BY_SERVICE, service.id))
    to = rng.choice(numbers) if rng.random() < 0.15 else 0
    version, now_ns = service.meta.version, operator.now_ns
    services.roll_back_service(draft, service.id, version, to, rng, now_ns=now_ns, author=_AUTHOR)
    record_image_changes(draft, now_ns)
    return Typed("rollback", service.name, number=to)


def stop(operator: "Operator", draft: Draft) -> Typed | None:
    """Stop a service, and mostly start it again soon."""
    if (service := operator.choose(draft)) is None:
        return None
    services.stop_service(draft, service.id)
    return Typed("stop", service.name, then=lambda: operator.follow_up(start, chance=0.8))


def start(operator: "Operator", draft: Draft) -> Typed | None:
    if (service := operator.choose(draft, lambda service, _: service.stopped)) is None:
        return None
    services.start_service(draft, service.id)
    return Typed("start", service.name)


def remove(operator: "Operator", draft: Draft) -> Typed | None:
    """Remove a service, and mostly deploy the stack again soon."""
    if (service := operator.choose(draft)) is None:
        return None
    services.remove_service(draft, service.id)
    return Typed(
        "rm", service.name, then=lambda: operator.follow_up(deploy_again, chance=0.9, within_ms=4_000)
    )


def suspend_or_resume(operator: "Operator", draft: Draft) -> Typed | None:
    if (service := operator.choose(draft, lambda _, spec: spec.schedule is not None)) is None:
        return None
    spec = inspect(draft, service).spec
    schedule = replace(spec.schedule, suspended=not spec.schedule.suspended)
    send_update(operator, draft, service, replace(spec, schedule=schedule))
    return Typed("suspend or resume", service.name)


def run(operator: "Operator", draft: Draft) -> Typed | None:
    """`covey run --rm --like`, perhaps with the service's volume, and perhaps on a certain node."""
    if (service := operator.choose(draft)) is None:
        return None
    rng = operator.rng
    spec = one_offs.like(stable_revision(draft, service).spec, mounts=rng.random() < 0.8)
    spec = replace(stack.with_container(spec, image="job:run"), name=operator.world.new_name("run"))
    if rng.random() < 0.6:
        spec = one_offs.on_node(spec, rng.choice(operator.world.agents).name)
    spec = _checked(one_offs.as_one_off(spec, auto_remove=True))
    task = one_off_changes.create(draft, spec, rng, operator.now_ns, _AUTHOR)

    def start_it(_operator: "Operator", draft: Draft) -> Typed:
        one_off_changes.start(draft, task.id)
        return Typed("start one-off", spec.name, then=lambda: operator.type_after(200, limit_it))

    def limit_it(_operator: "Operator", draft: Draft) -> Typed:
        _, revision = one_off_changes.get_one_off(draft, task.service_id)
        resources = revision.spec.task.resources
        limited = replace(
            revision.spec.task, resources=replace(resources, limits=replace(resources.limits, pids=50))
        )
        one_off_updates.change(
            draft, task.service_id, revision.meta.version, replace(revision.spec, task=limited)
        )
        return Typed("update one-off", spec.name)

    return Typed("run", spec.name, then=lambda: operator.type_after(200, start_it))


# --- nodes ---


def _set_availability(draft: Draft, node: Node, availability: Availability) -> None:
    spec = replace(node.spec, availability=availability, drain_deadline_ns=600 * 10**9)
    nodes.update_node(draft, node.id, node.meta.version, spec)


def drain(operator: "Operator", draft: Draft) -> Typed | None:
    """Drain or pause a node, unless it is the last active one, and mostly activate it again soon."""
    if len(active := operator.workers(draft, Availability.ACTIVE)) < 2:
        return None
    wanted = Availability.DRAIN if operator.rng.random() < 0.8 else Availability.PAUSE
    _set_availability(draft, node := operator.rng.choice(active), wanted)
    return Typed(wanted.name.lower(), node.id, then=lambda: operator.follow_up(activate, chance=0.7))


def activate(operator: "Operator", draft: Draft) -> Typed | None:
    if not (drained := operator.workers(draft, Availability.DRAIN, Availability.PAUSE)):
        return None
    _set_availability(draft, node := operator.rng.choice(drained), Availability.ACTIVE)
    return Typed("activate", node.id)


def deny_or_allow_routes(operator: "Operator", draft: Draft) -> Typed | None:
    if not (workers := operator.workers(draft, *Availability)):
        return None
    node = operator.rng.choice(workers)
    spec = replace(node.spec, routes_denied=not node.spec.routes_denied)
    nodes.update_node(draft, node.id, node.meta.version, spec)
    return Typed("deny routes" if spec.routes_denied else "allow routes", node.id)


def rebalance(operator: "Operator", draft: Draft) -> Typed:
    request_rebalance(draft)
    return Typed("rebalance")


# --- secrets ---


def update_secret(operator: "Operator", draft: Draft) -> Typed:
    """Give the secret a new version, mostly with `--revoke`."""
    file, revoke = secret_named(draft, stack.SECRET), operator.rng.random() < 0.7
    number = file.versions[-1].number + 1
    data, version = f"{stack.SECRET} {number}".encode(), file.meta.version
    update_file(draft, file.id, version, file.spec, data, operator.rng, operator.now_ns, revoke=revoke)
    return Typed("revoke" if revoke else "secret update", number=number)


# --- at the end of a run ---


def mend(operator: "Operator", draft: Draft) -> Typed | None:
    """Give a service whose update has failed a version that runs."""

    def has_failed(service: Service, spec: ServiceSpec) -> bool:
        return stack.is_bad(spec) or (service.update_status.state.paused and not service.hold)

    if (service := operator.choose(draft, has_failed)) is None:
        return None
    spec = stack.with_constraints(stack.good_image(operator.rng, inspect(draft, service).spec))
    if spec.endpoint.ports != stable_revision(draft, service).spec.endpoint.ports:
        spec = replace(spec, canary=None)  # canaries would get requests at the port that is corrected
    send_update(operator, draft, service, spec)
    return Typed("update", service.name, {service.name: spec})


def go_on(operator: "Operator", draft: Draft) -> Typed | None:
    """`service update` without an option: stop waiting for a dependency that has failed."""
    service = operator.choose(
        draft, lambda each, _: each.hold is not None and each.update_status.state.paused
    )
    if service is None:
        return None
    send_update(operator, draft, service, inspect(draft, service).spec)
    return Typed("go on", service.name)


def limit_time(operator: "Operator", draft: Draft) -> Typed | None:
    """End a run that hangs, by a time limit."""
    service = operator.choose(draft, lambda each, _: operator.world.hangs(operator.world.told[each.name]))
    if service is None:
        return None
    spec = stack.time_limit(operator.rng, inspect(draft, service).spec)
    send_update(operator, draft, service, spec)
    return Typed("update", service.name, {service.name: spec})
