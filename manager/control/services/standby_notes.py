"""Warnings about the standby of a service that need the store. Pure."""

from covey.model.names import listed, node_name
from covey.model.objects import Node, Revision, Service, VolumeLocation
from covey.model.specs import ServiceSpec
from covey.model.standbys import covered_mounts, uncovered_mounts
from covey.model.updates.stable_revision import current_revision
from manager.store.view import BY_NAME, BY_SERVICE, View
from manager.volumes.claims import satisfied
from manager.volumes.sharing import VolumeSharing
from manager.volumes.standby_records import binds_for_ever


def standby_warnings(view: View, spec: ServiceSpec, before: ServiceSpec | None) -> list[str]:
    """Say what a new `--standby` will do or lacks, and that a new constraint makes its tasks wait."""
    is_new = spec.standby_ns and not (before and before.standby_ns)
    texts = _of_new_standby(view, spec) if is_new else []
    new = tuple(
        e for e in spec.task.placement.constraints if before and e not in before.task.placement.constraints
    )
    for copy in view.find(VolumeLocation, BY_SERVICE, spec.name) if new else ():
        node = view.get(Node, copy.node_id)
        if node is not None and binds_for_ever(view, copy) and satisfied(new, node) != new:
            texts.append(
                f"the constraints exclude node {node_name(node)}, which has volume {copy.name}, so new tasks of "
                f"{spec.name} wait until you move it: covey volume move {copy.name} --to NODE"
            )
            break
    return [f"standby: {text}" for text in texts]


def _of_new_standby(view: View, spec: ServiceSpec) -> list[str]:
    claimed = [each for each in view.find(VolumeLocation, BY_SERVICE, spec.name) if each.used]
    nodes = [node for id in sorted({each.node_id for each in claimed}) if (node := view.get(Node, id))]
    need = "Btrfs under the volumes, and btrfs-progs"
    if len(nodes) > 1:
        return [f"{spec.name} has its data on several nodes, so it runs without one"]
    if nodes and not nodes[0].description.takes_snapshots:
        return [
            f"{spec.name} runs without one until node {node_name(nodes[0])}, which has its data, has {need}"
        ]
    if sum(each.description.takes_snapshots for each in view.all(Node)) < 2:
        return [f"{spec.name} runs without one until two nodes have {need}"]
    wanted = spec.task.placement.constraints
    if sum(e.description.takes_snapshots and satisfied(wanted, e) == wanted for e in view.all(Node)) < 2:
        return [
            f"{spec.name} runs without one until its constraints ({listed(wanted)}) allow two nodes with Btrfs; it "
            "needs no constraint to stay with its data"
        ]
    restart = (
        f"the tasks that use the volumes of {spec.name} may restart once, in a moment; that pause grows with the "
        "number of files, and can be a minute for 100,000"
    )
    service = next(iter(view.find(Service, BY_NAME, spec.name)), Service(name=spec.name))
    earlier = (e.spec for e in view.find(Revision, BY_SERVICE, service.id) if e.id != service.revision_id)
    is_prepared = any(each.standby_ns and covered_mounts(each) == covered_mounts(spec) for each in earlier)
    texts = [restart] if nodes and not is_prepared else []
    sharing, covered = VolumeSharing(view, service, spec), {each.source for each in covered_mounts(spec)}
    partners = {each.id: each for name in sorted(covered) for each in sharing.partners(name)}
    for other in (current_revision(view, each).spec for each in partners.values()):
        own = [f"volume {each.source}" for each in covered_mounts(other) if each.source not in covered]
        if not other.standby_ns and (left := [*own, *uncovered_mounts(other)]):
            texts.append(
                f"{other.name} switches together with {spec.name}, but has no standby of {listed(left)}"
            )
    return texts
