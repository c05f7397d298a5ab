"""Tells agents which volumes no prune may remove, so that they know it while no manager answers.

All nodes get the same list of the volumes that services name, whether they have such a volume or not. So a volume is safe
from the moment it is created, and the list is encoded once. Each node also gets its own short list: the volumes that are
bound, old, in doubt or busy there. That one is sent first, as it takes over where the other lets a
volume go.
"""

from collections.abc import Iterable, Iterator, Mapping

from covey.model.assignments import KeptVolumes, NamedVolumes, VolumeSources
from covey.model.binding_owners import is_of_node, services_of
from covey.model.objects import Binding, Revision, Service, Volume
from covey.model.released_texts import OLD_COPY
from covey.model.states import MountKind, OperationKind
from covey.model.updates.canaries import revision_ids_in_force
from covey.model.volume_states import IN_DOUBT, OLD, has_directory
from covey.model.volumes import is_folder
from manager.dispatcher.agent_session import AgentSession
from manager.dispatcher.events import SendKeptVolumes
from manager.store.transaction import Commit
from manager.store.view import BY_BOUND, BY_NAME, BY_NODE, BY_SERVICE, BY_TARGET, View


class VolumeKeeping:
    """What agents were told of the volumes that services name."""

    def __init__(self, view: View) -> None:
        self._view = view
        every = (_sources(view, service.id) for service in view.all(Service))
        self._named = {each.service_id: each for each in every if each.sources}
        self._whole: NamedVolumes | None = None

    def session_started(self, session: AgentSession) -> Iterator[SendKeptVolumes]:
        """Send an agent both lists."""
        self._whole = self._whole or NamedVolumes(full=True, services=tuple(self._named.values()))
        yield from self._send_own(session)
        yield SendKeptVolumes(session.id, self._whole)

    def committed(self, commit: Commit, sessions: Mapping[str, AgentSession]) -> Iterator[SendKeptVolumes]:
        """Send what a commit has changed. `sessions` are by node id."""
        nodes, changed = set[str](), list[VolumeSources]()
        for change in commit.changes:
            match change.after or change.before:
                case Volume() if _bonds(change.before) != _bonds(change.after):
                    nodes.update(id for each in (change.before, change.after) for id in _bonds(each)[:2])
                case Binding():
                    nodes.update(
                        self._homes(e for e in (change.before, change.after) if isinstance(e, Binding))
                    )
                case Service(id=id, name=name):
                    changed += self._follow_service(id)
                    if _exists(change.before) != _exists(change.after):
                        nodes.update(self._homes(self._view.find(Binding, BY_SERVICE, name)))
                case _:
                    pass
        for session in map(sessions.__getitem__, sorted(nodes & sessions.keys())):
            yield from self._send_own(session)
        message = NamedVolumes(services=tuple(changed))
        for session in sessions.values() if changed else ():
            yield SendKeptVolumes(session.id, message, can_wait=bool(session.paced_for))

    def _homes(self, bindings: Iterable[Binding]) -> list[str]:
        return [volume.home for each in bindings if (volume := self._view.get(Volume, each.volume_id))]

    def _follow_service(self, service_id: str) -> Iterable[VolumeSources]:
        now = _sources(self._view, service_id)
        if now == self._named.get(service_id, VolumeSources(service_id)):
            return ()
        self._whole = None
        if now.sources:
            self._named[service_id] = now
        else:
            del self._named[service_id]
        return (now,)

    def _send_own(self, session: AgentSession) -> Iterator[SendKeptVolumes]:
        volumes = (
            each for by in (BY_NODE, BY_TARGET) for each in self._view.find(Volume, by, session.node_id)
        )
        kept = KeptVolumes({each.name: why for each in volumes if (why := _reason(self._view, each))})
        if kept != session.kept_volumes:
            session.kept_volumes = kept
            yield SendKeptVolumes(session.id, kept)


def _sources(view: View, service_id: str) -> VolumeSources:
    """Read the volumes that a service names. During a hold or a trial, those of the revision that still runs, too."""
    service = view.get(Service, service_id)
    if service is None or service.pending_delete:
        return VolumeSources(service_id)
    ids = (*revision_ids_in_force(service), service.hold.serving_revision_id if service.hold else "")
    specs = [revision.spec for id in ids if (revision := view.get(Revision, id)) is not None]
    mounts = (mount for spec in specs for mount in spec.task.container.mounts)
    sources = tuple(sorted({each.source for each in mounts if each.kind is MountKind.VOLUME and each.source}))
    if not sources:
        return VolumeSources(service_id)
    labels = specs[0].labels if any(".Service.Labels" in each for each in sources) else {}
    return VolumeSources(service_id, service.name, sources, labels, specs[0].mode.kind.everywhere)


def _reason(view: View, volume: Volume) -> str:
    if is_folder(volume.name):
        return ""
    if volume.operation is not None:
        return "it is being moved" if volume.operation.kind is OperationKind.MOVE else "it is being restored"
    if volume.state is IN_DOUBT:
        return "it may have newer data than the backup from which the cluster was restored"
    if volume.state is OLD:
        return OLD_COPY if has_directory(volume) else ""
    bindings = (each for each in view.find(Binding, BY_BOUND, volume.id) if not is_of_node(each))
    owners = (name for each in bindings for name in services_of(each) if view.find(Service, BY_NAME, name))
    return min((f"it has data of service {name}" for name in owners), default="")


def _bonds(item: object) -> tuple[str, str, object]:
    """Return the nodes that a volume is on, and what else `_reason` reads of it."""
    if not isinstance(item, Volume):
        return "", "", None
    return item.home, item.operation.to_node_id if item.operation else "", (item.state, item.fault)


def _exists(item: object) -> bool:
    return isinstance(item, Service) and not item.pending_delete
