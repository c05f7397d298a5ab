"""What people are told of a service, a sentence each. Pure.

Notes say what it does by itself, for `--plan` and `covey service why`. Warnings come with the answer to a change.
"""

from collections import defaultdict

from covey import limits
from covey.model.names import node_name
from covey.model.objects import Cluster, Node, Revision, ScheduleState, Service, Task
from covey.model.placement.placement_rules import describe_rules, full_names
from covey.model.placement.rebalancing import is_rebalanced, move_text, why_never_moved, why_task_stays
from covey.model.quantity import duration_text
from covey.model.released_texts import firewall_problems
from covey.model.routing.closed_routes import closed_while_serving_text
from covey.model.routing.routes import route_settings, route_url, unserved_texts
from covey.model.services.autoscaling import scales_itself, targets_of
from covey.model.services.cron import local_text
from covey.model.services.jobs import has_timed_out, time_limit_text
from covey.model.services.schedules import explained_run_text, last_run, running_run, schedule_text
from covey.model.specs import ServiceSpec
from covey.model.states import NodeState, RunState, ServiceModeKind, TaskState, UpdateOrder
from covey.model.updates.canaries import canaries_text
from covey.model.updates.error_limits import limit_text, watch_text
from covey.model.updates.history import changes_tasks, only_scales
from covey.model.updates.lingering import linger_of
from covey.model.updates.stable_revision import stable_revision
from covey.model.volumes import writes_files
from covey.validation.containers import log_doubts
from manager.orchestrator.dependency_graph import find_cycle, find_named
from manager.store.view import BY_FIREWALL, BY_NAME, BY_SERVICE, View

from .access_notes import access_notes
from .sidecars import sidecar_note


def autoscale_note(spec: ServiceSpec) -> str:
    """Say how a service scales itself; empty if it does not ask for that."""
    if (wanted := spec.autoscale) is None:
        return ""
    if not scales_itself(spec):
        return f"autoscaling is suspended at 0 replicas; `covey service scale {spec.name}=1` resumes it"
    targets = " and ".join(each.metric.text(each.amount) for each in targets_of(spec))
    return (
        f"it autoscales between {wanted.min_replicas} and {wanted.max_replicas} replicas, with a target of "
        f"{targets} per task; it scales down after {duration_text(wanted.window_ns)} of lower load"
    )


def kept_replicas_warnings(asked: ServiceSpec, stored: ServiceSpec) -> list[str]:
    """Warn if an update has asked for another number of replicas than the service has got."""
    if asked.mode.replicas == stored.mode.replicas:
        return []
    return [
        f"{stored.name} has {stored.mode.replicas} replicas, not {asked.mode.replicas}, since "
        "it autoscales; to change that, change min and max of its autoscaling"
    ]


def paused_warnings(view: View, spec: ServiceSpec, before: ServiceSpec, *, force: bool) -> list[str]:
    """Say what a scale or a restart means for a service whose rollout has failed."""
    service = find_named(view, spec.name)
    if service is None or not service.update_status.state.paused or service.hold or service.trial:
        return []
    name, status = spec.name, service.update_status
    noun = "rollback" if status.state.rollback else "update"
    if only_scales(before, spec):
        return [f"service {name}: its {noun} has failed, and stays paused; see `covey service why {name}`"]
    restarts = force or spec.task.force_update != before.task.force_update
    if status.is_restart or not restarts or changes_tasks(before, spec):
        return []
    back = "" if status.state.rollback else f"; `covey service rollback {name}` returns to what worked"
    return [
        f"service {name}: a restart rolls out its failed {noun} (image {spec.task.container.image}) to all tasks, "
        f"also in place of healthy ones{back}"
    ]


def canary_note(spec: ServiceSpec) -> str:
    """Say how the updates of a service begin; empty if as usual."""
    if (canary := spec.canary) is None:
        return ""
    traffic = f", which get traffic only at the name {canary.preview}" if canary.preview else ""
    until = (
        f"they have been healthy for {duration_text(canary.promote_ns)}"
        if canary.promote_ns
        else "they are promoted"
    )
    return f"its updates start {canaries_text(spec)} beside the old tasks{traffic}, and wait until {until}"


def lingering_advice(spec: ServiceSpec) -> list[str]:
    """Say why a proxy loses requests although the service's tasks are meant to linger, if it does."""
    linger = linger_of(spec)
    proxy = linger.proxy or "a proxy that polls for tasks"
    if not linger.ns:
        return []
    if spec.mode.kind is not ServiceModeKind.REPLICATED or spec.mode.replicas != 1:
        return []
    if spec.update.order is UpdateOrder.START_FIRST:
        return []
    remedy = "" if writes_files(spec) else "; use --update-order start-first, or more replicas"
    return [f"the only task does not linger, so {proxy} loses requests when it is replaced{remedy}"]


def placement_note(view: View, spec: ServiceSpec) -> str:
    """Say which nodes new tasks prefer, and which of the named services do not exist; empty without rules."""
    if (rules := spec.task.placement.rules) is None:
        return ""
    missing = [
        name
        for name in (*rules.near, *rules.away)
        if not any(view.find(Service, BY_NAME, each) for each in full_names(spec, name))
    ]
    return f"for its new tasks, {describe_rules(rules)}" + "".join(
        f"; there is no service {name}" for name in missing
    )


def rebalance_notes(view: View, service: Service, spec: ServiceSpec) -> list[str]:
    """Say which task of a service is being moved, and what the cluster's setting means for the service."""
    notes = [
        f"rebalancing is moving {move_text(service.name, task.slot, task.move)}"
        for task in view.find(Task, BY_SERVICE, service.id)
        if task.move is not None and not task.move.ended
    ]
    after_ns = next((cluster.spec.rebalance_after_ns for cluster in view.all(Cluster)), None)
    if after_ns and is_rebalanced(spec):
        moves = f"rebalancing moves its tasks to better nodes once those have been healthy for {duration_text(after_ns)}"
        running = (t for t in view.find(Task, BY_SERVICE, service.id) if t.status.state is TaskState.RUNNING)
        why = why_never_moved(spec) or next(filter(None, map(why_task_stays, running)), "")
        notes.append(f"rebalancing skips it: {why}" if why else moves)
    return notes


def route_notes(view: View, spec: ServiceSpec) -> list[str]:
    """Say where the routes of a service lead, which nodes do not serve them, and if updates interrupt them."""
    settings = route_settings(view.all(Cluster))
    notes = [
        f"requests for {route_url(route, settings)} "
        + (
            f"are redirected to {to}"
            if (to := route.redirect_host)
            else f"go to port {route.target_port} of its tasks"
        )
        for route in spec.endpoint.routes
    ]
    is_single = spec.mode.kind is ServiceModeKind.REPLICATED and spec.mode.replicas == 1
    if notes and is_single and spec.update.order is UpdateOrder.STOP_FIRST:
        remedy = "" if writes_files(spec) else "; use --update-order start-first, or more replicas"
        notes.append(f"its routes answer 503 while its only task is replaced{remedy}")
    return [*notes, *unserved_texts(view.all(Node))] if notes else []


def closed_route_notes(view: View, service: Service) -> list[str]:
    """Say which routed port is closed in a task that serves, if any."""
    tasks = view.find(Task, BY_SERVICE, service.id)
    return [why] if (why := closed_while_serving_text(stable_revision(view, service).spec, tasks)) else []


def schedule_notes(service: Service, spec: ServiceSpec) -> list[str]:
    """Say when a job runs next, and how its last run stands; nothing if it has no schedule."""
    if (schedule := spec.schedule) is None:
        return []
    state, name = service.schedule or ScheduleState(), service.name
    if schedule.suspended:
        when = f"`covey service resume {name}` lets it run again"
    else:
        when = (
            f"the next run is due at {local_text(schedule, state.next_ns)}" if state.next_ns else state.error
        )
    notes = ["; ".join(filter(None, (f"it runs on the schedule {schedule_text(schedule)}", when)))]
    if running_run(service) is not None:  # it may have taken the place of one that found no node
        notes += [explained_run_text(before) for before in state.runs[-2:-1] if before.error]
    if (run := last_run(service)) is not None:
        skipped = f", and {run.skipped} more were skipped because of it" if run.skipped else ""
        logs = (
            f"; `covey service logs --run {run.number} {name}` shows its output"
            if run.state is RunState.FAILED
            else ""
        )
        begun = local_text(schedule, run.started_at_ns)
        notes.append(f"{explained_run_text(run)} (begun at {begun}){skipped}{logs}")
    if state.requested_by:
        notes.append(f"{state.requested_by} has requested a run, which begins when the current one ends")
    return notes


def time_limit_note(service: Service, spec: ServiceSpec) -> str:
    """Say how long a run of a job may take, or that the job has taken longer; empty without a limit."""
    if has_timed_out(service):
        again = f"`covey service restart {service.name}` runs it again"
        return f"it {time_limit_text(spec.time_limit_ns)}, and was stopped; {again}"
    return f"a run may take at most {duration_text(spec.time_limit_ns)}" if spec.time_limit_ns else ""


def error_limit_notes(service: Service, spec: ServiceSpec) -> list[str]:
    """Say which limit on errors a service has, and what its last watch has found."""
    limit, watch = spec.error_limit, service.error_watch
    notes = (
        [f"its updates are judged by their errors (--update-max-errors {limit_text(limit)})"] if limit else []
    )
    return [*notes, watch_text(service.name, watch), *watch.notes] if watch else notes


def service_notes(view: View, service: Service, revision: Revision) -> list[str]:
    """Return the notes of a service with this current revision."""
    return list(
        filter(
            None,
            (
                autoscale_note(revision.spec),
                canary_note(revision.spec),
                *error_limit_notes(service, revision.spec),
                sidecar_note(view, revision.spec),
                placement_note(view, revision.spec),
                *(f"log-opt {text}" for text in log_doubts(revision.spec.task.container.log)),
                *route_notes(view, revision.spec),
                *access_notes(view, service),
                *schedule_notes(service, revision.spec),
                time_limit_note(service, revision.spec),
                *rebalance_notes(view, service, revision.spec),
            ),
        )
    )


def dependency_warnings(view: View, spec: ServiceSpec) -> list[str]:
    """List the dependencies that do not exist, and those that depend on the service themselves."""
    warnings = list[str]()
    for name in (each.service for each in spec.depends_on):
        if cycle := find_cycle(view, spec, name):
            way = " depends on ".join(cycle)
            warnings.append(
                f"depends-on: {way}, so {spec.name} does not wait for {name}; remove one of these"
            )
        elif find_named(view, name) is None:
            warnings.append(
                f"depends-on: there is no service {name!r}; {spec.name} waits "
                f"{limits.missing_dependency_ms // 1000} s for it; create it now, or correct the name"
            )
    return warnings


def port_warnings(view: View, spec: ServiceSpec) -> list[str]:
    """List what nodes report of their firewalls, if the service publishes ports. Each text names the remedy."""
    if not spec.endpoint.ports:
        return []
    nodes = defaultdict[str, list[str]](list)
    for node in sorted(view.find(Node, BY_FIREWALL, True), key=lambda each: each.id):
        for text in firewall_problems(node) if node.status.state is NodeState.READY else ():
            nodes[text].append(node_name(node))
    return [f"on {', '.join(names)}: {text}" for text, names in nodes.items()]
