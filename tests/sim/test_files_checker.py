"""Given runs of the profile "files", which few seeds have: its checks must judge each of them rightly."""

from collections.abc import Callable

import pytest
from msgspec.structs import replace

from covey.model.objects import Node
from covey.model.risks import RiskKind
from covey.model.specs import Mount, ServiceMode, ServiceSpec
from covey.model.stacks import NAMESPACE_LABEL
from covey.model.states import Availability, MountKind, ServiceModeKind
from covey.v1 import control_pb2 as pb
from covey.wire.services import ControlService as Control
from manager.data_check import check
from tests.sim.checkers import InvariantViolation
from tests.sim.files import commands
from tests.sim.files.stack import DATA_WAIT_MS, STACK
from tests.sim.files.world import FilesWorld
from tests.sim.operations.stack import with_constraints, with_container
from tests.sim.operations.told import find_service

Step = Callable[[FilesWorld], object]
GLOBAL = ServiceMode(ServiceModeKind.GLOBAL)


def service(
    source: str,
    replicas: int = 1,
    *,
    name: str = "app",
    on: str = "",
    sharing: str = "",
    read_only: bool = False,
) -> ServiceSpec:
    """`on` is the end of a constraint for the hostname."""
    spec = ServiceSpec(name=f"{STACK}_{name}", labels={NAMESPACE_LABEL: STACK})
    task = replace(spec.task, placement=replace(spec.task.placement, volume_sharing=sharing))
    spec = replace(spec, task=task, mode=replace(spec.mode, replicas=replicas))
    spec = replace(spec, update=replace(spec.update, monitor_ns=300_000_000))
    mount = Mount(MountKind.BIND if "/" in source else MountKind.VOLUME, source, "/data", read_only=read_only)
    spec = with_container(spec, image="good:1", mounts=(mount,))
    return with_constraints(spec, f"node.hostname{on}") if on else spec


def run(patch: pytest.MonkeyPatch, first: ServiceSpec, *steps: Step) -> FilesWorld:
    """Deploy a service, and take each step once the cluster is at rest."""
    world, rest = FilesWorld(1), list(steps)

    def script(world: FilesWorld) -> bool:
        while rest:
            world.come_to_rest()
            rest.pop(0)(world)
        world.come_to_rest()
        return True

    world.file, world.refuses, world.by_compose = {first.name: first}, False, False
    patch.setattr(commands, "COMMANDS", {script: 1})
    patch.setattr(commands, "MENDS", ())
    patch.setattr(world.faults, "inject", lambda: None)
    world.run()
    assert not rest
    return world


def deploy(*specs: ServiceSpec) -> Step:
    """Deploy these one right after another."""

    def step(world: FilesWorld) -> None:
        for number, spec in enumerate(specs):
            if number:
                world.pause(10)
            world.file = {spec.name: spec}
            commands.deploy_again(world)

    return step


def remove(world: FilesWorld) -> None:
    found = find_service(world.tables, f"{STACK}_app")
    world.type("rm", Control.remove_service, pb.RemoveServiceRequest(service_id=found.id))


def drain_w0(world: FilesWorld) -> None:
    commands.set_availability(world, world.tables.get(Node, "w0"), Availability.DRAIN)
    world.pause(2 * DATA_WAIT_MS)


def power_off(node: str) -> Step:
    return lambda world: world.agent(node).power_off()


def separate(source: str, replicas: int = 1) -> ServiceSpec:
    return service(source, replicas, sharing="separate")


def test_a_copy_that_was_left_as_declared_is_not_lost_again_by_other_mounts(monkeypatch) -> None:
    world = run(monkeypatch, separate("uploads"), drain_w0, deploy(separate("uploads", 3), separate("next")))
    assert world.surprises.seen["lost before"] == 1


def test_a_declaration_alone_does_not_excuse_other_mounts(monkeypatch) -> None:
    monkeypatch.setattr(check, "find_risks", lambda _: [])
    with pytest.raises(InvariantViolation, match=r"has no files at .* nobody was told"):
        run(monkeypatch, separate("uploads"), drain_w0, deploy(separate("next")))


def test_a_copy_is_old_once_its_writer_has_left_it_as_a_reader(monkeypatch) -> None:
    away, back = (service("uploads", on=each, read_only=True) for each in ("==w1", "==w0"))
    world = run(monkeypatch, service("uploads"), deploy(away), deploy(back))
    assert world.surprises.seen["true report"] == 2


def test_an_old_copy_is_news_to_a_global_service_that_is_created_again(monkeypatch) -> None:
    everywhere = deploy(replace(service("uploads"), mode=GLOBAL))

    def move(world: FilesWorld) -> None:
        while not world.disks.moved_away:
            assert commands.move_volume(world)

    world = run(monkeypatch, service("uploads"), move, remove, everywhere, remove, everywhere)
    assert world.surprises.seen["true report"] == 2


def test_a_split_is_no_false_alarm_if_only_the_end_of_a_wait_prevents_it(monkeypatch) -> None:
    one, two = (service("uploads", count, on="!=w2") for count in (1, 2))

    def scale_up(world: FilesWorld) -> None:
        deploy(two)(world)
        world.pause(2 * DATA_WAIT_MS)

    world = run(monkeypatch, two, deploy(one), power_off("w1"), scale_up)
    assert world.surprises.seen[RiskKind.SPLIT_VOLUME.name] == 1


def test_nobody_can_be_told_that_a_failover_parts_two_servers(monkeypatch) -> None:
    first, second = (service("/opt/pg", name=each, sharing="exclusive") for each in ("db", "db2"))
    world = run(monkeypatch, first, deploy(second), power_off("w0"))
    assert world.surprises.seen["parted by a failover"] == 1


def test_a_report_of_a_drain_is_no_false_alarm_while_the_task_has_nowhere_to_go(monkeypatch) -> None:
    def drain(world: FilesWorld) -> None:
        commands.set_availability(world, world.tables.get(Node, "w0"), Availability.DRAIN)

    def power_on(world: FilesWorld) -> None:
        assert [each.node for each in world.containers.running.values()] == ["w0"]
        assert commands.power_on(world)

    world = run(monkeypatch, service("/srv/files", on="!=w2"), power_off("w1"), drain, power_on)
    assert [each.node for each in world.containers.running.values()] == ["w1"]


def test_a_global_database_stays_split_when_the_declaration_ends(monkeypatch) -> None:
    declared, plain = (
        with_container(replace(service("pg", name="db", sharing=each), mode=GLOBAL), image="postgres:1")
        for each in ("separate", "")
    )
    world = run(monkeypatch, declared, deploy(plain))
    assert len(world.containers.running) == len(world.agents)


def test_a_declared_loss_counts_while_the_old_task_still_runs(monkeypatch) -> None:
    away, other = (service(each, on="==w1", sharing="separate") for each in ("uploads", "next"))
    world = run(monkeypatch, separate("uploads"), deploy(away, other))
    assert world.surprises.seen["lost before"] == 1
