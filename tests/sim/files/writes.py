"""Numbers the writes of tasks. A task that starts must find exactly the writes of the data that it is meant to have.

It reads specs, assignments, disks and what the operator has done, and no record of a volume.

* A slot is meant to have the data that it had under the same name.
* Without `separate`, so are the other slots of its service, and the other services that mount the name.
* A global task, or a slot that may begin anew, is meant to have whatever data its node is the home of, or else none.

Only a person changes that: by `start --empty`, a limited wait, `volume use`, a restore, the removal of a node, or the
accepted risk of leaving a folder. The limits are those of ADR 79: a folder, or a volume that no slot has, counts
once its node has had the time to report it, and services that their constraints keep apart share nothing.
"""

from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, NamedTuple

from covey.model.objects import Service, Task
from covey.model.specs import ServiceSpec
from tests.sim.checkers import InvariantViolation
from tests.sim.containers import RunningContainer
from tests.sim.files import stack
from tests.sim.files.places import Mounted, Place, Rows

if TYPE_CHECKING:
    from tests.sim.files.world import FilesWorld

LOOK_MS = 250


@dataclass(eq=False)
class Data:
    """One history of writes, and its home. `may_leave` has the services that a person lets go on without it, and why."""

    place: Place
    writes: Rows = frozenset()
    writers: dict[str, str] = field(default_factory=dict[str, str])  # each with the path of its last write
    is_reported: bool = False
    is_restored: bool = False
    may_leave: dict[str, str] = field(default_factory=dict[str, str])
    chosen_host: str = ""  # `volume use` lets its slots go there
    is_of_node: bool = False  # a global task has been given it
    is_set_aside: bool = False  # its host has joined again, so that only `volume use` gives it to new slots


class Mount(NamedTuple):
    """The name of a volume or folder in a slot. It outlasts its service."""

    service: str
    slot: int
    name: str


class Held(NamedTuple):
    data: Data
    is_shared: bool


class Ledger:
    """`homes` has the data that each place is the home of. `seen` counts the choices that have had an effect."""

    def __init__(self, world: "FilesWorld") -> None:
        self.world = world
        self.homes: dict[Place, Data] = {}
        self.held: dict[Mount, Held] = {}
        self.seen = world.seen
        self.last_writers: dict[str, ServiceSpec] = {}  # by service: the spec of the last task that wrote
        self._meant: dict[tuple[str, str], Data] = {}  # by task and name
        self._waiting_ms: dict[str, float] = {}  # by service: since when one of its tasks has not run
        self._count = 0

    # --- tasks ---

    def on_change(self, spec: ServiceSpec) -> None:
        """Declaring `separate` gives the slots that have had a node their data, or else the first. Others begin anew."""
        own = [each for each in self.world.tables.all(Task) if self.world.name_of(each) == spec.name]
        slots = {each.slot for each in self.world.wanted_tasks() if each in own} or {1}
        slots = slots & {each.slot for each in own if each.node_id} or {min(slots)}
        read = {e.source for e in spec.task.container.mounts if e.read_only} - {*stack.written_names(spec)}
        for key, held in [each for each in self.held.items() if each[0].service == spec.name]:
            if held.is_shared and key.name in read:
                continue  # `separate` is about the volumes that a service writes
            if held.is_shared and stack.is_separate(spec) and key.slot not in slots:
                del self.held[key]
            else:
                self.held[key] = Held(held.data, self._shares(key, spec))
                if held.is_shared and stack.is_separate(spec):
                    self._take_from_removed(held)

    def _take_from_removed(self, shared: Held) -> None:
        """Data that a service makes its own is no longer that of the removed services which once shared it."""
        existing = {each.name for each in self.world.tables.all(Service)}
        for key in [e for e, held in self.held.items() if held == shared and e.service not in existing]:
            del self.held[key]

    def on_assignment(self, container: RunningContainer) -> None:
        """Decide which data a task is meant to have."""
        spec = self.world.asked(container)
        for at in self.world.mounted(container).values():
            key, data = Mount(spec.name, container.task.slot, at.place.source), self._home(at.place)
            owed = self._owed(key, at, spec)
            if owed and data not in owed:
                if left := next((each for each in owed if self._choice(key, each, at.place)), None):
                    self._leave(key, left, data)
                else:
                    data = owed[0]
            self._meant[container.task.id, key.name] = data
            if at.place.is_folder and container.revision.spec == spec and spec.mode.replicas == 1:
                data.may_leave.pop(spec.name, None)  # the slot stays after all
            data.is_of_node |= at.writes and not key.slot
            if at.writes and key.slot and not at.place.is_on_server:
                self.held[key] = Held(data, self._shares(key, spec))

    def on_start(self, container: RunningContainer) -> None:
        for path, at in self.world.mounted(container).items():
            key = Mount(container.revision.spec.name, container.task.slot, at.place.source)
            data = self._meant[container.task.id, key.name]
            is_chosen = self._choice(key, data, at.place) or (
                data.may_leave and not at.writes
            )  # readers follow
            if data.writes and not at.rows and data.place == at.place and is_chosen:
                self.seen["an empty start in place"] += 1
                data.writes, data.is_reported, data.may_leave = Rows(), False, {}
            if at.rows != data.writes:
                what = "no" if not at.rows else "old" if at.rows < data.writes or not data.writes else "other"
                raise InvariantViolation(
                    f"{self.world.title(container)} starts on {what} files at {path}: {at.place} has the writes "
                    f"{sorted(at.rows)}, and it is meant to have {sorted(data.writes)} of {data.place}"
                )

    def write(self, container: RunningContainer) -> None:
        for path, at in self.world.mounted(container).items():
            if at.writes:
                self._count += 1
                data = self._meant[container.task.id, at.place.source]
                data.writes, data.is_set_aside = data.writes | {self._count}, False
                data.writers[container.revision.spec.name] = path
                self.last_writers[container.revision.spec.name] = container.revision.spec
                self.world.write(container, at.place, self._count)

    def _home(self, place: Place) -> Data:
        return self.homes.setdefault(place, Data(place))

    def _owed(self, key: Mount, at: Mounted, spec: ServiceSpec) -> list[Data]:
        """List the data of which a slot must get one; nothing if it may begin anew."""
        if spec.mode.kind.everywhere or at.place.is_on_server:
            return []
        own = self.held.get(key)
        if at.place.is_folder:
            is_held = own and at.writes and own.data.is_reported and key.service in own.data.writers
            return [own.data] if is_held and stack.is_held_by_folders(spec) else []
        found = [own.data] if own else []
        if not own and (not at.writes or self._shares(key, spec)):
            found = self._of_service(key) or self._of_others(key, spec, writes=at.writes)
        return found if all(each.writes or self._is_mounted(each) for each in found) else []

    def _of_service(self, key: Mount) -> list[Data]:
        return _once(e.data for k, e in self.held.items() if (k.service, k.name) == (key.service, key.name))

    def _of_others(self, key: Mount, spec: ServiceSpec, *, writes: bool) -> list[Data]:
        """List the data that services share under a name. Else a reader may follow any writer, even an idle one."""
        held = [each for other, each in self.held.items() if other.name == key.name]
        if not (found := _once(each.data for each in held if each.is_shared)):
            named = (e for e in self.homes.values() if e.place.source == key.name and not e.is_set_aside)
            had = [each.data for each in held]
            found = [e for e in named if e.is_reported or (not writes and (e in had or e.is_of_node))]
        is_kept_off = not all(stack.allows(spec, each.place.host) for each in found)
        return [] if is_kept_off and stack.are_apart(self.world.asked_specs(), self.world.hosts) else found

    def _shares(self, key: Mount, spec: ServiceSpec) -> bool:
        """Whether a writer shares a name. Slots that `separate` has split stay so, and can share no other volume."""
        names = [key.name, *(each for each in stack.written_names(spec) if not each.startswith("/"))]
        is_split = any(len(self._of_service(key._replace(name=each))) > 1 for each in names)
        return not (stack.is_separate(spec) or key.name.startswith("/") or is_split)

    def _is_mounted(self, data: Data) -> bool:
        return any(
            self._meant.get((each.id, data.place.source)) is data for each in self.world.wanted_tasks()
        )

    def _is_sharer(self, key: Mount) -> bool:
        return key not in self.held or self.held[key].is_shared

    def _sharers(self, key: Mount, data: Data) -> list[Mount]:
        """List the slots that have the same data as this one by the same right."""
        if not self._is_sharer(key):
            return [key]
        return _once([key, *(other for other, each in self.held.items() if each == Held(data, True))])

    def _choice(self, key: Mount, data: Data, to: Place) -> str:
        """Name the choice that lets a slot go on at a place without some data, if there is one."""
        if data.chosen_host == to.host != data.place.host:
            return "volume use"
        apart = {other.service for other, each in self.held.items() if each == Held(data, False)}
        if not key.slot:  # a global service is not the earlier one of its name
            apart.discard(key.service)
        services = data.may_leave.keys() - apart if self._is_sharer(key) else [key.service]
        return min((data.may_leave[each] for each in services if each in data.may_leave), default="")

    def _leave(self, key: Mount, old: Data, new: Data) -> None:
        self.seen[choice := self._choice(key, old, new.place)] += 1
        self.world.trace(f"      {key.service}.{key.slot} leaves {old.place} by {choice}")
        for each in self._sharers(key, old) if key.slot else ():
            self.held[each] = Held(new, each not in self.held or self.held[each].is_shared)
        self._forget_if_left(old)

    def _forget_if_left(self, data: Data) -> None:
        """The files of a volume that all have left are old, and nobody may get them."""
        is_held = any(each.data is data for each in self.held.values())
        if not (is_held or data.is_of_node or data.place.is_folder) and self.homes.get(data.place) is data:
            del self.homes[data.place]

    # --- what people choose ---

    def allow(self, service: str, choice: str, *, only_folders: bool = False) -> None:
        """Let a service go on without its data, except in the slots that run as they are meant to."""
        world, names = self.world, self.world.names_mounted_by(service)
        waiting = {
            each.slot or each.node_id for each in world.waiting_tasks() if world.name_of(each) == service
        }
        running = (e for e in world.serving() if world.name_of(e.task) == service)
        specs = [each for each in world.asked_specs() if each.name == service]
        running = (e for e in running if all(self._stays(e, spec) for spec in specs))
        kept = (e for e in running if (e.task.slot or e.node) not in waiting)
        has = {at.place for each in kept for at in world.mounted(each).values()}
        has -= {
            e.data.place for key, e in self.held.items() if key.service == service and key.slot in waiting
        }
        for data in self.all_data():
            if data.place.is_folder if only_folders else data.place.source in names and data.place not in has:
                data.may_leave.setdefault(service, choice)

    def _stays(self, container: RunningContainer, spec: ServiceSpec) -> bool:
        """Whether an update to `spec` leaves a slot on its node, with its mounts."""
        has_mounts = container.revision.spec.task.container.mounts == spec.task.container.mounts
        return has_mounts and stack.allows(spec, self.world.host_of(container.node))

    @contextmanager
    def starting_empty(self, service: str) -> Iterator[Callable[..., None]]:
        """`start --empty` is typed. Call the result with whether it `is_refused`."""
        before = [each for each in self.all_data() if service in each.may_leave]
        self.allow(service, "start --empty")

        def conclude(*, is_refused: bool) -> None:
            for data in (each for each in self.all_data() if is_refused and each not in before):
                if data.may_leave.get(service) == "start --empty":
                    del data.may_leave[service]

        yield conclude

    def look(self) -> None:
        """End the waits that a person has limited, now and from now on. The longest wait of those who write counts."""
        now_ms, specs = self.world.clock.now_ms, self.world.waiting_specs()
        self._waiting_ms = {each.name: self._waiting_ms.get(each.name, now_ms) for each in specs}
        for spec in specs:
            waits = (self.world.wait_ms(each) for each in (spec, *self._writers_beside(spec)))
            if now_ms - self._waiting_ms[spec.name] + 2 * LOOK_MS >= max(waits):
                self.allow(spec.name, "a limited wait")
        self.world.clock.after(LOOK_MS, self.look)

    def _writers_beside(self, spec: ServiceSpec) -> Iterator[ServiceSpec]:
        """Yield the waiting services that write to all the data that a service has."""

        def shared(of: ServiceSpec) -> set[Data]:
            written = stack.written_names(of)
            own = (each for key, each in self.held.items() if key.service == of.name and key.name in written)
            return {each.data for each in own if each.is_shared}

        if (own := shared(spec)) and len(spec.task.container.mounts) == 1:
            yield from (each for each in self.world.waiting_specs() if own <= shared(each))

    @contextmanager
    def choosing(self, place: Place) -> Iterator[Callable[..., None]]:
        """`volume use` is typed. Call the result with whether it `has_succeeded`; None if nobody knows."""
        keys = [key for key in self.held if key.name == place.source]
        services, had = {key.service for key in keys}, _once(self.held[key].data for key in keys)
        following = _once(each.data for key, each in self.held.items() if key.service in services)
        places = _once([place, *(Place(place.host, each.place.source) for each in following)])
        before = [(each, each.writes, each.chosen_host) for each in self.all_data()]
        homes = dict(self.homes)
        for each in following:
            each.chosen_host = place.host
        for each in places:
            if (rows := self.world.rows_at(each)) or each == place:
                self._home(each).writes = rows

        def conclude(*, has_succeeded: bool | None) -> None:
            if has_succeeded is False:
                self.homes = {at: e for at, e in self.homes.items() if at in homes or not e.writes}
                for data, writes, host in before:
                    data.chosen_host = host
                    data.writes = (
                        writes if data.place in places and not self._is_served(data) else data.writes
                    )
            elif has_succeeded and len(had) < 2:
                self.seen["volume use"] += had != [chosen := self._home(place)]
                chosen.is_set_aside = False
                self.held |= {key: self.held[key]._replace(data=chosen) for key in keys}
                for data in had:
                    self._forget_if_left(data)

        yield conclude

    def _is_served(self, data: Data) -> bool:
        return any(self._meant.get((e.task.id, data.place.source)) is data for e in self.world.serving())

    @contextmanager
    def moving(self, places: Sequence[tuple[Place, Place]]) -> Iterator[Callable[..., None]]:
        """A move is about to end. Both nodes are homes until the result is called with `is_moved`."""
        taken = [(old, new, self._home(old), self.homes.pop(new, None)) for old, new in places]
        self.homes |= {new: data for _, new, data, _ in taken}
        arriving = {empty: data for _, _, data, empty in taken if empty and not empty.writes}

        def keep(*, is_moved: bool) -> None:
            self.seen["a move"] += is_moved
            if is_moved:  # a task that was to get its node's empty directory finds the moved one there
                self._meant = {key: arriving.get(each, each) for key, each in self._meant.items()}
            for old, new, data, _ in taken:
                del self.homes[old if is_moved else new]
                data.place, data.is_of_node = (new, False) if is_moved else (old, data.is_of_node)

        yield keep

    def on_restore(self, place: Place, rows: Rows) -> None:
        data = self._home(place)
        data.writes, data.is_restored = rows, True
        self.seen["a restore"] += 1

    def on_removal(self, place: Place) -> None:
        data = self.homes.pop(place, None)
        self.held = {key: each for key, each in self.held.items() if each.data is not data}

    def on_node_removal(self, host: str) -> None:
        """Only the slots that had the data of a node miss it once that is removed."""
        self.homes = {place: data for place, data in self.homes.items() if place.host != host}

    def on_join_again(self, host: str) -> None:
        """The new node is the home only of what is on the disk."""
        for place, data in [each for each in self.homes.items() if each[0].host == host]:
            data.is_set_aside = True
            if not self.world.rows_at(place):
                del self.homes[place]

    def at_rest(self) -> None:
        """Nodes that are up have reported all writes. A choice has had its effect if no task waits for that name."""
        waiting = {each.name for each in self.world.waiting_specs()}
        awaited = {name for each in self.world.waiting_specs() for name in stack.written_names(each)}
        mounted = {at.place for each in self.world.serving() for at in self.world.mounted(each).values()}
        for data in self.all_data():
            data.is_reported |= bool(data.writes) and self.world.is_up(data.place.host)
            if data.place in mounted and not (data.place.is_folder or data.place.source in awaited):
                data.may_leave = {name: why for name, why in data.may_leave.items() if name in waiting}

    def all_data(self) -> list[Data]:
        return _once([*self.homes.values(), *(each.data for each in self.held.values())])


def _once(items: Iterable) -> list:
    return list(dict.fromkeys(items))
