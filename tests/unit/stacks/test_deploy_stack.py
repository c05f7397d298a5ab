"""What deploying a stack changes: pure, from what stands and what is wanted."""

import pytest
from msgspec.structs import replace

from covey.errors import AlreadyExists, FailedPrecondition, InvalidArgument
from covey.feature_level import FEATURE_LEVEL
from covey.model.objects import Cluster, FileContent, Network, Revision, Service
from covey.model.services.autoscaling import with_replicas
from covey.model.specs import (
    Autoscale,
    ClusterSpec,
    ContainerSpec,
    EndpointSpec,
    FileReference,
    Mount,
    NetworkAttachmentSpec,
    NetworkSpec,
    ServiceMode,
    TaskSpec,
    UpdateConfig,
)
from covey.model.states import MeshMode, MountKind, ServiceModeKind, UpdateOrder
from manager.control.services import create_service, roll_back_service
from manager.control.stacks.deploy import WantedStack
from manager.control.stacks.parts import parts_of
from manager.releases.stacks import services_of
from manager.store.draft import Draft
from manager.store.tables import Tables
from tests.support.planners.cluster_objects import change
from tests.support.stacks.stack_store import LABELS, NET, StackStore, secret, service, stack


@pytest.fixture
def world() -> StackStore:
    return StackStore()


def test_only_what_differs_is_changed(world: StackStore) -> None:
    first = stack(service("web", secrets=("shop_key",)), service("db"), files=(secret(b"one"),))
    assert set(world.actions(first).values()) == {"CREATE"}
    index = world.tables.index
    assert set(world.actions(first).values()) == {"KEEP"}
    assert world.tables.index == index, "nothing was written"

    done = world.deploy(replace(first, services=(first.services[0], service("db", "db:2"))))
    (changed,) = [part for part in done.parts if part.changes]
    assert (changed.name, changed.replaces_tasks, changed.revision_before) == ("shop_db", True, 1)
    assert [(each.path, each.before, each.after) for each in changed.changes] == [("image", "web:1", "db:2")]


def test_new_data_of_a_secret_updates_those_who_use_it(world: StackStore) -> None:
    """Those of other stacks, too."""
    world.deploy(stack(service("web", secrets=("shop_key",)), service("db"), files=(secret(b"one"),)))
    draft = Draft(world.tables)
    other = replace(service("web", secrets=("shop_key",)), name="blog", labels={})
    create_service(draft, other, world.rng)
    world.tables.commit(draft.transaction())

    wanted = stack(service("web", secrets=("shop_key",)), service("db"), files=(secret(b"two"),))
    assert world.actions(wanted) == {
        "shop_default": "KEEP",
        "shop_key": "UPDATE",
        "shop_web": "UPDATE",
        "shop_db": "KEEP",
    }
    assert world.spec("web").task.container.secrets[0].version == 2
    revisions = [each for each in world.tables.all(Revision) if each.spec.name in ("blog", "shop_web")]
    assert sorted((each.spec.name, each.number) for each in revisions) == [
        ("blog", 1),
        ("blog", 2),
        ("shop_web", 1),
        ("shop_web", 2),
    ]


def test_the_files_from_before_restart_nothing_after_a_rollback(world: StackStore) -> None:
    def wanted(data: bytes) -> WantedStack:
        return stack(service("web", secrets=("shop_key",)), files=(secret(data),))

    world.deploy(wanted(b"good"))
    world.deploy(wanted(b"bad"))
    present, draft = services_of(world.tables, "shop")["shop_web"], Draft(world.tables)
    roll_back_service(draft, present.id, present.meta.version, 1, world.rng, now_ns=1)
    world.tables.commit(draft.transaction())
    assert world.actions(wanted(b"good")) == {
        "shop_default": "KEEP",
        "shop_key": "UPDATE",
        "shop_web": "KEEP",
    }
    assert world.actions(wanted(b"new"))["shop_web"] == "UPDATE"


def test_other_services_stay_unless_pruned(world: StackStore) -> None:
    world.deploy(stack(service("web", port=80), service("old")))
    assert world.actions(stack(service("web", port=80))) == {
        "shop_default": "KEEP",
        "shop_web": "KEEP",
        "shop_old": "KEEP",
    }
    # A new service can have the port of one that goes at the same time.
    assert world.actions(stack(service("new", port=80), prune=True)) == {
        "shop_default": "KEEP",
        "shop_web": "REMOVE",
        "shop_old": "REMOVE",
        "shop_new": "CREATE",
    }


def test_what_no_file_can_say_stays(world: StackStore) -> None:
    """As in Docker, the file decides the rest, such as the number of replicas."""
    wanted = stack(service("web", port=80))
    world.deploy(wanted)
    spec = world.spec("web")
    by_hand = replace(
        spec,
        mode=ServiceMode(replicas=5),
        task=replace(spec.task, force_update=3),
        update=UpdateConfig(start_deadline_ns=7),
        endpoint=EndpointSpec(
            ports=(replace(spec.endpoint.ports[0], mesh=MeshMode.LOCAL, health_port=81),), drain_ns=9
        ),
    )
    world.update("web", by_hand)
    assert world.actions(wanted)["shop_web"] == "UPDATE"
    assert world.spec("web") == replace(by_hand, mode=ServiceMode(replicas=1))


def test_all_problems_are_named_and_nothing_is_changed(world: StackStore) -> None:
    world.deploy(stack(service("web")))
    before = world.tables.objects()
    job = replace(service("web"), mode=ServiceMode(ServiceModeKind.GLOBAL))
    with pytest.raises(FailedPrecondition) as refused:
        world.deploy(stack(service("new"), job, service("api", secrets=("nosuch",))))
    assert "service shop_web: mode: the mode of a service cannot be changed" in str(refused.value)
    assert "service shop_api: there is no secret 'nosuch'" in str(refused.value)
    assert world.tables.objects() == before
    with pytest.raises(InvalidArgument, match="service shop_web: mode") as invalid:
        world.deploy(stack(job))
    assert invalid.value.field == "mode"


def test_networks_cannot_be_changed_or_taken_over(world: StackStore) -> None:
    world.deploy(stack(service("web")))
    done = world.deploy(stack(service("web"), networks=(replace(NET, ipv6=True, driver="macvlan"),)))
    (warning,) = done.warnings
    assert "network shop_default was not updated, because driver, enable_ipv6 cannot be changed" in warning
    change(world.tables, Network(id="mine", spec=NetworkSpec("mine")))
    with pytest.raises(AlreadyExists, match="network mine: it exists, and was not made by a stack"):
        world.deploy(stack(networks=(NetworkSpec("mine", LABELS),)))


@pytest.mark.parametrize(
    ("protected", "named"),
    [
        (replace(NET, internal=True), "internal: true"),
        (replace(NET, options={"encrypted": "true"}), "encrypted"),
    ],
)
def test_a_protection_that_a_network_cannot_get_is_refused(
    world: StackStore, protected: NetworkSpec, named: str
) -> None:
    world.deploy(stack(web := service("web")))
    with pytest.raises(
        FailedPrecondition, match=f"network shop_default: it exists without .*{named}.*`name:`"
    ):
        world.deploy(stack(web, networks=(protected,)))
    moved = replace(web, task=replace(web.task, networks=(NetworkAttachmentSpec("closed"),)))
    for _ in range(2):
        assert not world.deploy(stack(moved, networks=(replace(protected, name="closed"),))).warnings


@pytest.mark.parametrize("options", [{}, {"encrypted": "true"}])
def test_a_network_that_was_encrypted_later_is_no_difference(
    world: StackStore, options: dict[str, str]
) -> None:
    world.deploy(stack(service("web")))
    (network,) = world.tables.all(Network)
    change(world.tables, replace(network, spec=replace(network.spec, options={"encrypted": ""})))
    assert not world.deploy(stack(service("web"), networks=(replace(NET, options=options),))).warnings


def test_encryption_by_the_cluster_is_no_difference_from_the_file(world: StackStore) -> None:
    world.tables = Tables()
    change(
        world.tables, Cluster(id="c", feature_level=FEATURE_LEVEL, spec=ClusterSpec(encrypt_networks=True))
    )
    world.deploy(stack(service("web")))
    assert {"encrypted": ""} in [each.spec.options for each in world.tables.all(Network)]
    assert not world.deploy(stack(service("web"))).warnings


def test_a_large_stack_is_divided(world: StackStore) -> None:
    whole = stack(*(service(f"s{number}") for number in range(20)), files=(secret(b"x" * 900),), prune=True)
    assert parts_of(whole) == [whole]
    parts = parts_of(whole, 1000)
    assert [bool(part.services) for part in parts[:3]] == [False, False, True]
    assert tuple(each for part in parts for each in part.services) == whole.services
    for part in parts:
        world.deploy(part)
    assert len(list(world.tables.all(Service))) == 20
    assert len(list(world.tables.all(FileContent))) == 1


SCALES = replace(service("web"), autoscale=Autoscale(max_replicas=10, connections=100))


@pytest.mark.parametrize("in_file", [1, 8])
def test_turning_autoscaling_on_keeps_the_number_of_tasks(world: StackStore, in_file: int) -> None:
    world.deploy(stack(with_replicas(service("web"), 5)))
    world.deploy(stack(with_replicas(SCALES, in_file)))
    assert world.spec("web").mode.replicas == 5


def test_a_suspension_by_hand_outlasts_deploys(world: StackStore) -> None:
    world.deploy(stack(SCALES))
    world.update("web", with_replicas(world.spec("web"), 0))
    index = world.tables.index
    assert world.deploy(stack(SCALES)).warnings == (
        "service shop_web: autoscaling is suspended at 0 replicas; `covey service scale shop_web=1` resumes it",
    )
    assert world.tables.index == index, "nothing was written"
    world.deploy(stack(replace(SCALES, task=service("web", "web:2").task)))
    assert world.spec("web").mode.replicas == 0


def test_files_end_the_suspension_that_files_began(world: StackStore) -> None:
    change(world.tables, replace(world.tables.get(Cluster, "c"), feature_level=FEATURE_LEVEL))
    for in_file, stored in ((2, 2), (0, 0), (0, 0), (3, 3)):
        assert not world.deploy(stack(with_replicas(SCALES, in_file))).warnings
        assert world.spec("web").mode.replicas == stored


def test_a_secret_gets_data_that_no_variable_can_have_only_if_it_becomes_a_file() -> None:
    world, file = StackStore(), service("web", secrets=("shop_key",))
    change(world.tables, replace(next(iter(world.tables.all(Cluster))), feature_level=FEATURE_LEVEL))
    container = replace(file.task.container, secrets=(FileReference("shop_key", env="KEY"),))
    variable = replace(file, task=replace(file.task, container=container))
    (warning,) = world.deploy(stack(variable, files=(secret(b"one\n"),))).warnings
    assert warning.startswith("secret shop_key ends with a newline")
    assert world.deploy(stack(variable, files=(secret(b"one\n"),))).warnings == ()
    with pytest.raises(InvalidArgument, match="service shop_web: secret shop_key cannot be the variable KEY"):
        world.deploy(stack(variable, files=(secret(b"\0"),)))
    assert world.actions(stack(file, files=(secret(b"\0"),)))["shop_web"] == "UPDATE"


def test_start_first_with_a_volume_is_warned_of_only_when_it_is_set(world: StackStore) -> None:
    def warns(image: str) -> bool:
        container = ContainerSpec(image=image, mounts=(Mount(MountKind.VOLUME, "data", "/data"),))
        spec = replace(
            service("db"), task=TaskSpec(container), update=UpdateConfig(order=UpdateOrder.START_FIRST)
        )
        return any("start-first" in each for each in world.deploy(stack(spec)).warnings)

    assert [warns(each) for each in ("db:1", "db:1", "db:2")] == [True, False, False]
