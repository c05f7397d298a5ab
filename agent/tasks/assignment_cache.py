"""The tasks, revisions, networks, endpoints and volumes that the managers assigned to this node."""

from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import TypeVar

from msgspec.structs import replace

from agent.network.networks import Attachment, Sandbox
from agent.volumes.told_volumes import ToldVolumes, without_stamp
from covey.errors import Unavailable
from covey.model.assignments import Assignments, AssignmentSet
from covey.model.networks import predefined
from covey.model.objects import Endpoint, Network, Node, Revision, Task, Volume
from covey.model.specs import RegistryAuth
from covey.model.states import PublishMode
from covey.model.templates import expansion, template

from .events import SaveRow

AssignedT = TypeVar("AssignedT", Task, Revision, Network, Endpoint, Node, Volume)

KINDS: dict[str, type[Task] | type[Revision] | type[Network] | type[Endpoint] | type[Node] | type[Volume]] = {
    "task": Task,
    "revision": Revision,
    "network": Network,
    "endpoint": Endpoint,
    "node": Node,
    "volume": Volume,
}
REDACTED = RegistryAuth()  # reendpoints registry credentials on disk, where they must never be


@dataclass(slots=True)
class AssignmentCache:
    """The node's assignments, by id."""

    tasks: dict[str, Task] = field(default_factory=dict[str, Task])
    revisions: dict[str, Revision] = field(default_factory=dict[str, Revision])
    networks: dict[str, Network] = field(default_factory=dict[str, Network])
    endpoints: dict[str, Endpoint] = field(default_factory=dict[str, Endpoint])
    nodes: dict[str, Node] = field(default_factory=dict[str, Node])  # only this node
    told: ToldVolumes = field(default_factory=ToldVolumes)
    endpoints_by_task: dict[str, dict[str, Endpoint]] = field(default_factory=dict[str, dict[str, Endpoint]])

    def load(self, stored: AssignmentSet) -> None:
        """Load the assignments that were saved on disk."""
        self.apply(Assignments(full=True, changed=stored))

    def apply(self, message: Assignments) -> list[SaveRow]:
        """Apply a manager's message; returns the rows that changed, to be saved on disk."""
        full, changed = message.full, message.changed
        saves = _merge("task", self.tasks, changed.tasks, message.removed_tasks, full)
        saves += _merge("revision", self.revisions, changed.revisions, message.removed_revisions, full)
        saves += _merge("network", self.networks, changed.networks, message.removed_networks, full)
        saves += _merge("endpoint", self.endpoints, changed.endpoints, message.removed_endpoints, full)
        saves += _merge("node", self.nodes, changed.nodes, message.removed_nodes, full)
        saves += self._follow_volumes(message)
        self.endpoints_by_task = {}
        for endpoint in self.endpoints.values():
            self.endpoints_by_task.setdefault(endpoint.task_id, {})[endpoint.network_id] = endpoint
        return saves

    def _follow_volumes(self, message: Assignments) -> list[SaveRow]:
        """A change of only the stamp is not saved: nothing is compared with what is on disk."""
        before, changed, removed = self.told, message.changed.volumes, message.removed_volumes
        if not (message.full or changed or removed or message.has_volumes != before.is_current):
            return []
        saves = _merge("volume", volumes := dict(before.by_id), changed, removed, message.full)
        self.told = ToldVolumes(volumes.values(), is_current=message.has_volumes)
        both = before.by_id.keys() & volumes.keys()
        return [
            e
            for e in saves
            if e.id not in both or without_stamp(before.by_id[e.id]) != without_stamp(volumes[e.id])
        ]

    def revision_of(self, task: Task) -> Revision:
        """The task's revision. Raises `Unavailable` if the managers have not sent it."""
        revision = self.revisions.get(task.revision_id)
        if revision is None:
            raise Unavailable(f"the managers have not sent revision {task.revision_id} yet")
        return revision

    def expanded_revision(self, task: Task) -> Revision:
        """The task's revision, with the templates in its container's spec filled in.

        Raises `Unavailable` as `revision_of`, and `InvalidArgument` if the result of a template is not valid.
        """
        revision = self.revision_of(task)
        spec = revision.spec
        if not expansion.has_templates(spec.task.container):
            return revision
        facts = self.template_facts(task)
        container = expansion.expanded(spec.task.container, facts)
        if spec.one_off is not None:
            sources = (template.expand("mount source", each, facts) for each in spec.one_off.made_sources)
            spec = replace(spec, one_off=replace(spec.one_off, made_sources=tuple(sources)))
        return replace(revision, spec=replace(spec, task=replace(spec.task, container=container)))

    def template_facts(self, task: Task) -> template.Facts:
        """What templates can ask for. Raises `Unavailable` if the managers have not sent it."""
        node = self.nodes.get(task.node_id)
        if node is None:
            raise Unavailable(f"the managers have not sent node {task.node_id} yet, which templates may need")
        return template.facts_of(self.revision_of(task).spec, task, node)

    def is_job(self, task: Task) -> bool:
        """Whether the task belongs to a job, and so is meant to end by itself. False if its revision is not known."""
        revision = self.revisions.get(task.revision_id)
        return revision is not None and revision.spec.mode.kind.job

    def sandbox(self, task: Task, revision: Revision, *, complete: bool = True) -> Sandbox:
        """The task's networks: those of its spec in their order, then the others (ingress).

        With `complete`, raises `Unavailable` if the managers have not sent all that is needed for a network of the spec.
        """
        endpoints = dict(self.endpoints_by_task.get(task.id, {}))
        attachments = []
        of_bridge = sum(
            each.gw_priority for each in revision.spec.task.networks if each.target == predefined.BRIDGE
        )
        for wanted in revision.spec.task.networks:
            if wanted.target in predefined.NAMES:
                continue
            endpoint, network = endpoints.pop(wanted.target, None), self.networks.get(wanted.target)
            if endpoint is not None and network is not None:
                attachments.append(Attachment(network, endpoint, wanted.gw_priority - of_bridge))
            elif complete:
                raise Unavailable(
                    f"the managers have not given the task an address on network {wanted.target} yet"
                )
        kind = predefined.kind_of(revision.spec.task.networks)
        for network_id in sorted(endpoints.keys() & self.networks.keys()):
            # A one-off task still has an endpoint on the network that it has just left.
            if revision.spec.one_off is None or self.networks[network_id].spec.ingress:
                attachments.append(Attachment(self.networks[network_id], endpoints[network_id]))
        ports = tuple(p for p in revision.spec.endpoint.ports if p.publish_mode is PublishMode.HOST)
        userns = bool(revision.spec.task.container.userns_mode)
        if kind == predefined.NONE:
            return Sandbox(task.id, loopback_only=True, closed=task.unloaded, user_namespace=userns)
        on_bridge = kind == predefined.BRIDGE and len(revision.spec.task.networks) > 1
        return Sandbox(
            task.id,
            tuple(attachments),
            ports,
            False,
            host_mode_allow_list(revision),
            on_bridge,
            closed=task.unloaded,
            user_namespace=userns,
        )


def host_mode_allow_list(revision: Revision) -> tuple[str, ...]:
    """The allow list of the revision's ports in host mode; empty if it has no list, or no such port."""
    endpoint = revision.spec.endpoint
    return endpoint.allow_from if any(p.publish_mode is PublishMode.HOST for p in endpoint.ports) else ()


def redact_credentials(revision: Revision) -> Revision:
    """The revision as it may be on disk. It still shows that there are credentials, but not which."""
    spec = revision.spec
    if spec.task.container.registry_auth is None:
        return revision
    container = replace(spec.task.container, registry_auth=REDACTED)
    return replace(revision, spec=replace(spec, task=replace(spec.task, container=container)))


def _merge(
    kind: str, held: dict[str, AssignedT], changed: Iterable[AssignedT], removed: Iterable[str], full: bool
) -> list[SaveRow]:
    saves = []
    if full:
        changed = tuple(changed)
        removed = sorted(held.keys() - {item.id for item in changed})
    for id in removed:
        if held.pop(id, None) is not None:
            saves.append(SaveRow(kind, id, None))
    for item in changed:
        if held.get(item.id) != item:
            held[item.id] = item
            saves.append(
                SaveRow(kind, item.id, redact_credentials(item) if isinstance(item, Revision) else item)
            )
    return saves
