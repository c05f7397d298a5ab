"""Counts what the store has: nodes, services, tasks, findings of audits."""

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from types import MappingProxyType
from typing import Any, cast

from covey import limits
from covey.metrics.family import MetricFamily, gauge
from covey.model.backups import overdue_at_ns
from covey.model.binding_owners import services_of
from covey.model.data_reports import awaited_data
from covey.model.data_waits import counted_state
from covey.model.names import node_name
from covey.model.nodes.conditions import DISK_NEARLY_FULL, DISK_SLOW, in_effect
from covey.model.objects import (
    KINDS,
    BackupSeries,
    Binding,
    Cluster,
    Network,
    Node,
    Revision,
    RouteCertificate,
    Service,
    StoredFile,
    Task,
    Volume,
)
from covey.model.objects_by_id import ObjectsById
from covey.model.services.service_counts import count_tasks
from covey.model.states import FileKind, NodeRole, NodeState, TaskState, UpdateState
from covey.model.updates.canaries import canary_count
from covey.model.updates.stable_revision import stable_revision
from manager.store.kinds import ObjectKind, T

ObjectsByKind = Mapping[ObjectKind, Mapping[str, Any]]
"""All objects, by kind and id."""

NO_OBJECTS: ObjectsByKind = MappingProxyType({kind: {} for kind in KINDS})


def cluster_families(objects: ObjectsByKind, node_id: str) -> Iterator[MetricFamily]:
    """Return the metrics of the cluster's state. `node_id` is the node of this manager."""
    nodes, tasks = _all(objects, Node), _all(objects, Task)
    cluster_id = next(iter(objects[Cluster]), "")
    states = Counter(node.status.state.name.lower() for node in nodes)
    files = Counter(file.spec.kind for file in _all(objects, StoredFile))
    yield gauge(
        "swarm_node_info",
        "Always 1. Its labels are the ids of the cluster and of this node.",
        {(cluster_id, node_id): 1},
        ("swarm_id", "node_id"),
    )
    yield gauge(
        "swarm_manager_nodes",
        "Nodes of the cluster by state.",
        {state.name.lower(): states[state.name.lower()] for state in NodeState},
        ("state",),
    )
    yield gauge(
        "covey_manager_members",
        "Nodes of the cluster whose role is manager.",
        sum(node.role is NodeRole.MANAGER for node in nodes),
    )
    yield gauge("swarm_manager_services_total", "Services.", len(objects[Service]))
    yield gauge("swarm_manager_networks_total", "Networks.", len(objects[Network]))
    yield gauge("swarm_manager_secrets_total", "Secrets.", files[FileKind.SECRET])
    yield gauge("swarm_manager_configs_total", "Configs.", files[FileKind.CONFIG])
    counted = Counter(map(counted_state, tasks))
    yield gauge(
        "swarm_manager_tasks_total",
        "Tasks by state, with those that have ended and are kept as history.",
        {state.name.lower(): counted[state] for state in TaskState if state is not TaskState.REMOVE},
        ("state",),
    )
    yield _findings(nodes)
    yield from _conditions(nodes)
    yield from _certificate_families([each for each in _all(objects, RouteCertificate) if not each.unused])
    yield from _backup_families(_all(objects, BackupSeries))
    yield from _service_families(objects, tasks)


def _findings(nodes: Iterable[Node]) -> MetricFamily:
    found = Counter[str]()
    for node in nodes:
        for count in node.description.audit.counts:
            found[count.kind] += count.number
    return gauge(
        "covey_audit_findings",
        "Problems that the last audits of all nodes found, by kind; see `covey system audit`.",
        found,
        ("kind",),
    )


def _conditions(nodes: Iterable[Node]) -> Iterator[MetricFamily]:
    """A slow or nearly full disk stands apart: the rules that people have deployed take every condition for critical."""
    most, found = limits.metrics_conditions_max, in_effect(nodes)
    others = [each for each in found if each.condition.kind not in (DISK_SLOW, DISK_NEARLY_FULL)]
    yield gauge(
        "covey_node_condition",
        f"1 for each condition of a node but a slow or nearly full disk, for {most} at most. "
        "`peer` is the other node of a broken path.",
        {
            (node_name(node), each.kind, node_name(peer) if peer else "", each.cause, each.remedy): 1
            for node, each, peer in others[:most]
        },
        ("node", "kind", "peer", "cause", "remedy"),
    )
    yield gauge(
        "covey_node_disk_slow",
        "1 for each node that has the condition `disk-slow`.",
        {(node_name(node),): 1 for node, each, _ in found if each.kind == DISK_SLOW},
        ("node",),
    )


def _certificate_families(certificates: Sequence[RouteCertificate]) -> Iterator[MetricFamily]:
    yield gauge(
        "covey_route_certificate_expiry_timestamp_seconds",
        "When the certificate of a route's host expires. `issuer` is cluster, acme or secret.",
        {(each.id, each.issuer.name.lower()): each.served.expires_at_ns / 1e9 for each in certificates},
        ("host", "issuer"),
    )
    yield gauge(
        "covey_route_certificate_problem",
        "1 for each host whose certificate cannot be ordered, or expires soon and is not renewed.",
        {
            (each.id, problem.kind, problem.cause, problem.remedy): 1
            for each in certificates
            if (problem := each.problem) is not None
        },
        ("host", "kind", "cause", "remedy"),
    )


def _backup_families(all_series: Iterable[BackupSeries]) -> Iterator[MetricFamily]:
    labelled = {(each.source.service, each.id): each for each in all_series if not each.has_ended}
    yield gauge(
        "covey_backup_last_success_timestamp_seconds",
        "When the last successful backup of a series started; 0 if it has none yet.",
        {labels: each.good_at_ns / 1e9 for labels, each in labelled.items()},
        ("service", "series"),
    )
    yield gauge(
        "covey_backup_overdue_timestamp_seconds",
        "When a series becomes overdue unless a backup succeeds. Absent for a stopped service with no backup pending.",
        {labels: at_ns / 1e9 for labels, each in labelled.items() if (at_ns := overdue_at_ns(each))},
        ("service", "series"),
    )


def _service_families(objects: ObjectsByKind, tasks: Iterable[Task]) -> Iterator[MetricFamily]:
    """Return the metrics of each service, or of the oldest ones if there are very many."""
    services = sorted(_all(objects, Service), key=lambda service: (service.meta.created_at_ns, service.id))
    shown = services[: limits.metrics_services_max]
    by_service = defaultdict[str, list[Task]](list)
    for task in tasks:
        by_service[task.service_id].append(task)
    running, desired = dict[str, int](), dict[str, int]()
    states, rollouts = dict[tuple[str, str], int](), dict[tuple[str, str], int]()
    revisions = cast("Mapping[str, Revision]", objects[Revision])
    stable = {service.id: stable_revision(ObjectsById(objects), service) for service in shown}
    for service in shown:
        own = by_service[service.id]
        running[service.name], desired[service.name], _ = count_tasks(stable[service.id], own, revisions)
        if service.stopped or service.pending_delete:
            desired[service.name] = 0
        for state, number in Counter(map(counted_state, own)).items():
            states[service.name, state.name.lower()] = number
        if (rollout := service.update_status.state) is not UpdateState.NONE:
            rollouts[service.name, rollout.name.lower()] = 1
    labels = ("service",)
    yield gauge("covey_service_tasks_running", "Running tasks of a service.", running, labels)
    yield gauge("covey_service_tasks_desired", "Tasks of a service that should run.", desired, labels)
    yield gauge(
        "covey_service_tasks",
        "Tasks of a service by state, with those that have ended and are kept as history.",
        states,
        ("service", "state"),
    )
    yield gauge(
        "covey_service_rollout",
        "1 for the state of a service's last update or rollback.",
        rollouts,
        ("service", "state"),
    )
    yield from _automatic_families([(each, stable[each.id]) for each in shown], revisions)
    yield from _data_families(objects, {service.name: by_service[service.id] for service in shown})
    yield gauge(
        "covey_services_without_metrics",
        f"Services left out of the metrics by service, which only the {limits.metrics_services_max} oldest have.",
        len(services) - len(shown),
    )


def _automatic_families(
    services: Sequence[tuple[Service, Revision]], revisions: Mapping[str, Revision]
) -> Iterator[MetricFamily]:
    """Return the metrics of what services do by themselves. Each comes with its stable revision."""
    yield gauge(
        "covey_service_autoscale_replicas",
        "The bounds (min, max) between which a service autoscales.",
        {
            (service.name, bound): replicas
            for service, revision in services
            if (wanted := revision.spec.autoscale) is not None
            for bound, replicas in (("min", wanted.min_replicas), ("max", wanted.max_replicas))
        },
        ("service", "bound"),
    )
    yield gauge(
        "covey_service_canaries",
        "The canaries of a service's trial, while they are starting and once all are ready.",
        {
            (service.name, "ready" if service.trial.ready else "starting"): canary_count(
                revisions[service.revision_id].spec
            )
            for service, _ in services
            if service.trial is not None
        },
        ("service", "state"),
    )
    schedules = [(service.name, service.schedule) for service, _ in services if service.schedule is not None]
    yield gauge(
        "covey_job_next_run_timestamp_seconds",
        "When the next run of a scheduled job is due; 0 if none is.",
        {name: state.next_ns / 1e9 for name, state in schedules},
        ("service",),
    )
    yield gauge(
        "covey_job_last_run_timestamp_seconds",
        "When the latest run of a scheduled job in each state has begun, among the runs that are kept.",
        {
            (name, run.state.name.lower()): run.started_at_ns / 1e9
            for name, state in schedules
            for run in state.runs
        },
        ("service", "state"),
    )


def _data_families(objects: ObjectsByKind, tasks: Mapping[str, Iterable[Task]]) -> Iterator[MetricFamily]:
    """Return the metrics of data that services cannot have. `tasks` are by the names of the services."""
    slots = {
        (service, missing.volume, missing.node_name, task.slot)
        for service, own in tasks.items()
        for task in own
        if task.missing_data is not None and (missing := awaited_data(task)) is not None
    }
    left = (
        (service, volume.name, volume.home_name)
        for each in _all(objects, Binding)
        if (volume := objects[Volume].get(each.replaced_id)) is not None
        for service in services_of(each)
        if service in tasks
    )
    labels = ("service", "volume", "node")
    yield gauge(
        "covey_service_tasks_awaiting_data",
        "Tasks of a service that wait for the node that has their volume.",
        Counter(slot[:3] for slot in slots),
        labels,
    )
    yield gauge(
        "covey_service_data_left_behind",
        "1 for each copy of a volume that a service started without, until it is removed or used again.",
        dict.fromkeys(left, 1),
        labels,
    )


def _all(objects: ObjectsByKind, kind: type[T]) -> list[T]:
    return list(objects[kind].values())
