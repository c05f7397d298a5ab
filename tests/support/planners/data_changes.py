"""Services with data, changes to them, and what the data check reports of those."""

from msgspec.structs import replace

from covey.model.objects import MountInspection
from covey.model.risks import RiskKind
from covey.model.specs import Mount
from covey.model.states import MountKind, NodeState
from manager.control.nodes import remove_node
from tests.support.planners.data_cluster import DataCluster, with_constraints, with_mounts
from tests.support.planners.problems import problems_of
from tests.support.planners.scenario import FRESH, spec_with

OTHER, OFF_HOME, REMOVED = RiskKind.OTHER_FILES, RiskKind.OFF_HOME, RiskKind.NODE_REMOVED


def volume(name="data", target="/data", **fields):
    return Mount(MountKind.VOLUME, name, target, **fields)


def folder(source="/srv/data", target="/data", **fields):
    return Mount(MountKind.BIND, source, target, **fields)


def nfs(name="data", export=":/export"):
    return volume(name, volume_options={"type": "nfs", "device": export, "o": "addr=192.0.2.9,password=x"})


def service(words="", *mounts, name="db", sharing="", wait_ns=None, **fields):
    spec = with_mounts(spec_with(replace(FRESH, name=name, **fields), words.split()), *mounts or [volume()])
    placement = replace(spec.task.placement, volume_sharing=sharing, data_wait_ns=wait_ns)
    return replace(spec, task=replace(spec.task, placement=placement))


def started(spec, cluster=None):
    cluster = cluster or DataCluster()
    cluster.create(spec)
    cluster.run(3)
    return cluster


def kinds(cluster, change, **options):
    """Make a change, by default with its risks accepted, and return their kinds."""
    return [each.kind for each in risks(cluster, change, **options)]


def risks(cluster, change, **options):
    found = cluster.risks_of(change, **{"accepted": True, **options})
    cluster.wait(20)
    return found


def updated(cluster, change, id="svc-db", **options):
    return kinds(cluster, lambda: cluster.update(id, change), **options)


def mounting(*mounts):
    return lambda spec: with_mounts(spec, *mounts)


def on(node):
    return lambda spec: with_constraints(spec, f"node.id=={node}")


def removed(cluster, node):
    cluster.set_node(node, NodeState.DOWN)
    cluster.run(1)
    return kinds(cluster, lambda: cluster.write(lambda draft: remove_node(draft, node, force=False)))


def inspecting(**found):
    """Return a cluster whose nodes find this in the mounts of the service `db`."""
    cluster = DataCluster()
    cluster.inspections["svc-db"] = MountInspection(**found)
    return cluster


def never_writing():
    cluster = DataCluster()
    cluster.writes = lambda task, mount: False
    return cluster


def problems(cluster):
    return [f"{each.kind}: {each.text}" for each in problems_of(cluster) if each.kind.startswith("data-")]
