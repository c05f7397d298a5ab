"""Promises about which version of a service runs, and by which ports and names it is reached."""

from collections.abc import Iterator
from random import Random

from covey.model.networks.tables import NetworkTable
from covey.model.objects import FileContent, Release, Revision, Service
from covey.model.routing.routes import route_text
from covey.model.specs import ServiceSpec
from manager.control.stacks.rollback import roll_back_stack
from manager.store.draft import Draft
from manager.store.transaction import Commit
from tests.sim.checkers import InvariantViolation
from tests.sim.containers import RunningContainer
from tests.sim.operations.promise import Promise
from tests.sim.operations.stack import SECRET, STACK, image_of
from tests.sim.operations.told import AUTOMATIC, Told, Typed, inspect, secret_named


class OnlyPromotionsPromote(Promise):
    """A candidate becomes the service only by a promotion, by a further update, or by `rollback --to`."""

    def on_change(self, before: Told, now: Told, typed: Typed) -> None:
        image, sent = image_of(now.asked), typed.specs.get(now.name)
        if sent is not None and image != image_of(sent):
            raise InvariantViolation(f"{typed.verb} asks for {image_of(sent)}, and {now.name} has {image}")
        if now.is_on_trial or image in before.accepted or (sent is not None and sent != before.asked):
            return
        restores = inspect(self.world.tables, self.world.service(now)).restores
        if now.revision != before.revision and restores:
            if not (typed.verb.endswith("rollback") and typed.number):
                raise InvariantViolation(f"a rollback of {now.name} lands on {image}, which nobody promoted")
            return
        by_time = typed is AUTOMATIC and before.asked.canary and before.asked.canary.promote_ns
        if typed.verb != "promote" and not by_time:
            raise InvariantViolation(f"{typed.verb} promotes {image} of {now.name}")

    def on_start(self, container: RunningContainer) -> None:
        told, image = self.world.told.get(container.revision.spec.name), image_of(container.revision.spec)
        task = self.world.current(container.task)
        if told and task and task.desired_state.wants_up and not task.canary and image not in told.accepted:
            raise InvariantViolation(f"{told.name}.{task.slot} starts with {image}, which nobody promoted")


class RollbacksReturnToWhatServed(Promise):
    """Only `rollback --to` restores a revision that was replaced while it was held, or after its update had failed."""

    def __init__(self, world) -> None:
        super().__init__(world)
        self._skipped: dict[tuple[str, int], str] = {}  # the reason, by service and revision number

    def on_commit(self, commit: Commit) -> None:
        revisions = self.world.history.revisions
        for old, new in ((each.before, each.after) for each in commit.changes if each.kind is Service):
            if old is None or new is None or old.revision_id == new.revision_id or old.trial:
                continue
            key = old.id, revisions[old.revision_id].number
            if old.hold:
                self._skipped[key] = "was replaced while held"
            elif old.update_status.state.paused or revisions[new.revision_id].author == "covey":
                self._skipped[key] = "has failed"

    def on_change(self, before: Told, now: Told, typed: Typed) -> None:
        if now.revision == before.revision or (typed.verb.endswith("rollback") and typed.number):
            return
        restores = inspect(self.world.tables, self.world.service(now)).restores
        if before.is_on_trial and all((now.id, number) in self._skipped for number in range(1, restores)):
            return  # there is no other way to end the trial
        if why := self._skipped.get((now.id, restores)):
            how = "an automatic rollback" if typed is AUTOMATIC else typed.verb
            raise InvariantViolation(f"{how} of {now.name} restores revision {restores}, which {why}")

    def on_restore(self) -> None:
        self._skipped.clear()


class StackRollbackIsSafe(Promise):
    """`stack rollback` removes nothing, runs no migration, and changes nothing when it is repeated."""

    def on_command(self, typed: Typed, commit: Commit) -> None:
        if typed.verb != "stack rollback":
            return
        for new in (each.after for each in commit.changes if each.kind is not Release):
            if new is None or (isinstance(new, Service) and new.pending_delete):
                raise InvariantViolation("stack rollback removes something")
            if isinstance(new, Revision) and new.spec.mode.kind.job and not new.spec.schedule:
                raise InvariantViolation(f"stack rollback runs {new.spec.name}")
        roll_back_stack(again := Draft(self.world.tables), STACK, Random(0), 0, to=typed.number)
        if again.transaction():
            raise InvariantViolation("a second stack rollback changes something")


class StableIsReached(Promise):
    """Nodes have the ports, routes and names of the stable revision, and send nothing of that to other tasks."""

    def soon(self, told: Told) -> Iterator[str]:
        spec = told.serving
        if spec is None or spec.mode.kind.job:
            return
        for agent in self.world.agents:
            for table in (each for (kind, _), each in agent.disk.items() if kind == "table"):
                if (found := _reached_by(table, told)) != (wanted := _promised(table.network_id, spec)):
                    when = " during its trial" * told.is_on_trial
                    yield f"is reached{when} by {found} in {table.network_id}, not by {wanted}"
                yield from self._strangers(table, told)

    def _strangers(self, table: NetworkTable, told: Told) -> Iterator[str]:
        for row in table.endpoints:
            task = self.world.history.tasks.get(row.task_id)
            is_one_off = task is not None and self.world.history.revisions[task.revision_id].spec.one_off
            if is_one_off and row.hostname == told.name:
                yield "shares its name with a one-off task"


def _reached_by(table: NetworkTable, told: Told) -> list[str]:
    row = next((each for each in table.services if each.service_id == told.id), None)
    if row is None:
        return []
    return _ways(row.ports, row.routes) if table.network_id == "net-ingress" else [row.name, *row.aliases]


def _promised(network_id: str, spec: ServiceSpec) -> list[str]:
    if network_id == "net-ingress":
        return _ways(spec.endpoint.ports, spec.endpoint.routes)
    attached = (each for each in spec.task.networks if each.target == network_id)
    return [name for each in attached for name in (spec.name, *each.aliases)]


def _ways(ports: tuple, routes: tuple) -> list[str]:
    return [
        *(f"{port.published_port}:{port.target_port}" for port in ports),
        *map(route_text, routes),
    ]


def _has_address(spec: ServiceSpec) -> bool:
    return any(each.ipv4_address for each in spec.task.networks)


class SameDeployChangesNothing(Promise):
    """Deploying the files of the last deploy changes no service that nothing has changed since."""

    def __init__(self, world) -> None:
        super().__init__(world)
        self._deployed: dict[str, tuple[ServiceSpec, int]] = {}  # with the revision that it led to

    def on_command(self, typed: Typed, commit: Commit) -> None:
        tables = self.world.tables
        if typed.verb != "deploy":
            for name in [typed.name] if typed.name in self._deployed else []:
                del self._deployed[name]
            if typed.verb in ("secret update", "revoke"):
                self._deployed.clear()
            return
        changed = {each.after.name: each for each in commit.changes if isinstance(each.after, Service)}
        for name, spec in typed.specs.items():
            number = inspect(tables, self.world.service_named(name)).number
            told, change = self.world.told.get(name), changed.get(name)
            is_same = told is not None and self._deployed.get(name) == (spec, told.revision)
            self._deployed[name] = spec, number
            if not is_same or change is None or (spec.mode.kind.job and not spec.schedule):
                continue  # a job that has failed may run again
            if not spec.autoscale and spec.mode != told.asked.mode:
                continue  # the autoscaler of the stable revision has set the number, as `scale` would
            if _has_address(spec) and not _has_address(
                self.world.history.revisions[change.before.revision_id].spec
            ):
                continue  # the last deploy has warned that the address was in use
            if number != told.revision or (change.before.trial is None) != (change.after.trial is None):
                raise InvariantViolation(f"the same deploy again changes {name}")

    def on_restore(self) -> None:
        self._deployed.clear()


class RevokedDataGoes(Promise):
    """`secret update --revoke` deletes the old data, and no task of a service that can be updated keeps it."""

    def __init__(self, world) -> None:
        super().__init__(world)
        self._oldest = 0  # the oldest version that is not revoked

    def on_command(self, typed: Typed, commit: Commit) -> None:
        if typed.verb == "revoke":
            self._oldest = typed.number
            tables, id = self.world.tables, secret_named(self.world.tables, SECRET).id
            if kept := [each.version for each in tables.all(FileContent) if each.file_id == id][:-1]:
                raise InvariantViolation(f"versions {kept} of {SECRET} are kept after --revoke")

    def on_restore(self) -> None:
        self._oldest = 0

    def eventually(self, told: Told) -> Iterator[str]:
        service = self.world.service(told)
        if told.asked.mode.kind.job or self.world.is_stuck(told) or service.update_status.state.paused:
            return  # the command names such tasks, and exits with 1
        for container in self.world.running(told):
            version = self.world.containers.secret_versions.get(container.task.id, self._oldest)
            if version < self._oldest:
                yield f"still runs with version {version} of {SECRET}, which is revoked"


class AskedVersionRuns(Promise):
    """Unless an update holds or has failed, all tasks get the version that was asked for."""

    def eventually(self, told: Told) -> Iterator[str]:
        service = self.world.service(told)
        if told.asked.mode.kind.job or told.is_on_trial or told.stopped or self.world.is_stuck(told):
            return
        if not service.update_status.state.paused:
            for container in self.world.running(told):
                if (image := image_of(container.revision.spec)) != image_of(told.asked):
                    yield f"still runs {image}, not {image_of(told.asked)}"
            if service.update_status.state.in_progress:
                yield f"is still updating: {service.update_status.message}"
