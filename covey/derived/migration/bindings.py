"""Makes bindings by which each slot keeps the copy that it has."""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence

from msgspec.structs import replace

from covey.derived.bindings import uses_own_node
from covey.model.binding_owners import CLUSTER, node_owner, slot_owner
from covey.model.objects import Binding, BindingUser, Node, Volume, binding_id
from covey.model.placement.constraint import parse_all
from covey.model.specs import ServiceSpec
from covey.model.states import NodeState, VolumeState
from covey.model.stored_objects import StoredObjects
from covey.model.volume_sharing import SEPARATE
from covey.model.volumes import is_folder

from .copies import DERIVED, Copies, Copy, Use, is_live


def bindings_of(view: StoredObjects, copies: Copies, volumes: Mapping[str, Volume]) -> list[Binding]:
    """Return all bindings. `volumes` are by the ids of their locations."""
    uses, left = defaultdict[str, list[Use]](list), defaultdict[str, list[Copy]](list)
    for use in copies.uses:
        uses[use.copy.old.name].append(use)
    for copy in sorted((each for each in copies.by_id.values() if each.left_by), key=lambda e: e.old.left_ns):
        left[copy.old.name].append(copy)
    found = list[Binding]()
    for name, of_name in uses.items():
        binder = _Binder(view, copies.specs, volumes, name)
        binder.bind(of_name)
        binder.note_left(left[name])
        found += binder.by_owner.values()
    return found


class _Binder:
    """The bindings of one name."""

    def __init__(
        self, view: StoredObjects, specs: Mapping[str, ServiceSpec], volumes: Mapping[str, Volume], name: str
    ) -> None:
        self._view, self._specs, self._volumes, self._name = view, specs, volumes, name
        self._copies = dict[str, Copy]()  # by owner
        self.by_owner = dict[str, Binding]()

    def bind(self, uses: Sequence[Use]) -> None:
        """Bind the copies that slots hold, and then those on which other tasks would be stopped."""
        services = defaultdict[str, list[Use]](list)
        for use in uses:
            spec = self._specs.get(use.claim.service)
            if spec is None or not uses_own_node(spec):
                services[use.claim.service].append(use)
            elif use.holds and not is_folder(self._name):
                self._put(node_owner(use.copy.old.node_id), use.copy)
                self._note_user(node_owner(use.copy.old.node_id), use)
        held = {service: slots for service, own in services.items() if (slots := self._held(service, own))}
        present = {each for service in held if service in self._specs for each in held[service].values()}
        common = present or {each for slots in held.values() for each in slots.values()}
        for service, slots in held.items():
            self._bind_service(service, slots, common)
        for service, own in services.items():
            self._bind_strays(
                service, [each for each in own if self._strays(each, held.get(service, {}))], own
            )
            for use in own:
                if (owner := self._owner(service, use.claim.slot)) is not None and self._copies[
                    owner
                ] is use.copy:
                    self._note_user(owner, use)

    def _is_job(self, service: str) -> bool:
        return service in self._specs and self._specs[service].mode.kind.job

    def _held(self, service: str, uses: Sequence[Use]) -> dict[int, Copy]:
        """Return the copy of each slot: one that it claims, or else that of its last task. A job has one, as slot 0."""
        claimed, mounted = defaultdict[int, list[Copy]](list), dict[int, Copy]()
        for use in (each for each in uses if each.holds):
            slot = 0 if self._is_job(service) else use.claim.slot
            if use.task is None:
                claimed[slot].append(use.copy)
            else:
                mounted[slot] = use.copy
        return mounted | {
            slot: mounted[slot]
            if mounted.get(slot) in found
            else max(found, key=lambda e: e.old.meta.version)
            for slot, found in claimed.items()
        }

    def _bind_service(self, service: str, slots: Mapping[int, Copy], common: set[Copy]) -> None:
        spec, own = self._specs.get(service), set(slots.values())
        is_separate = is_folder(self._name) or (
            spec is not None and spec.task.placement.volume_sharing == SEPARATE
        )
        if len(own) > 1 or (is_separate and not self._is_job(service)):
            for slot, copy in slots.items():
                self._put(slot_owner(service, slot), copy)
        else:
            self._put(CLUSTER if own == common and not is_separate else service, *own)

    def _strays(self, use: Use, held: Mapping[int, Copy]) -> bool:
        """Tell whether a task that holds no copy must keep another one than its bindings would give it."""
        service, slot, task = use.claim.service, use.claim.slot, use.task
        owner, is_held = self._owner(service, slot), slot in held and not self._is_job(service)
        if (
            task is None
            or owner is None
            or is_held
            or self._copies[owner] is use.copy
            or is_folder(self._name)
        ):
            return False
        node, home = (self._view.get(Node, each.old.node_id) for each in (use.copy, self._copies[owner]))
        if is_live(task) and node is not None and node.status.state is not NodeState.DOWN:
            return True
        constraints = parse_all(self._specs[service].task.placement.constraints)
        return owner == CLUSTER and home is not None and not all(each.holds(home) for each in constraints)

    def _bind_strays(self, service: str, strays: Sequence[Use], uses: Sequence[Use]) -> None:
        is_whole = len(strays) == len(uses) and len({each.copy for each in strays}) == 1
        for use in strays:
            self._put(service if is_whole else slot_owner(service, use.claim.slot), use.copy)

    def note_left(self, copies: Sequence[Copy]) -> None:
        """Record the data that slots went on without. The copy that was left last comes last."""
        for copy in copies:
            volume = self._volumes[copy.old.id]
            for owner in (self._owner(each.service, each.slot) for each in copy.left_by):
                is_lacking = volume.is_written or volume.state is not VolumeState.OLD
                if owner is not None and self._copies[owner] is not copy and is_lacking:
                    self.by_owner[owner] = replace(self.by_owner[owner], replaced_id=volume.id)

    def _owner(self, service: str, slot: int) -> str | None:
        return next(
            (each for each in (slot_owner(service, slot), service, CLUSTER) if each in self._copies), None
        )

    def _put(self, owner: str, copy: Copy) -> None:
        if owner not in self._copies:
            self._copies[owner], id = copy, binding_id(owner, self._name)
            self.by_owner[owner] = Binding(id, DERIVED, self._name, owner, self._volumes[copy.old.id].id)

    def _note_user(self, owner: str, use: Use) -> None:
        binding = self.by_owner[owner]
        users = dict.fromkeys((*binding.users, *_users(use)))
        with_mounts = {each.service for each in users if each.target}
        kept = tuple(each for each in users if each.target or each.service not in with_mounts)
        self.by_owner[owner] = replace(
            binding, users=kept, addresses=use.claim.addresses or binding.addresses
        )


def _users(use: Use) -> Iterator[BindingUser]:
    service = use.claim.service
    yield BindingUser(service)
    yield from (BindingUser(service, each.target, each.subpath) for each in use.mounts)
    for each in () if use.mounts else use.claim.mounts:
        yield BindingUser(service, each.path, each.storage.path.strip("/") if each.storage.volume else "")
