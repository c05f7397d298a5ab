"""Which nodes hold the cluster's images, how long those stay, and what their names stand for."""

import asyncio
import hashlib
from collections.abc import Callable
from random import Random
from typing import TypeVar, cast
from unittest.mock import patch

import pytest
from msgspec.structs import replace

from covey import limits
from covey.errors import Conflict, FailedPrecondition, InvalidArgument, NotFound
from covey.feature_level import FEATURE_LEVEL
from covey.images.registry import ResolvedImage
from covey.model.images.reference import Reference
from covey.model.objects import (
    Cluster,
    ClusterImage,
    ImageBlob,
    Node,
    NodeDescription,
    NodeStatus,
    Revision,
    Task,
    TaskStatus,
)
from covey.model.specs import ContainerSpec, NodeSpec, Platform, RegistryAuth, ServiceSpec, TaskSpec
from covey.model.states import Availability, NodeRole, NodeState, TaskState
from covey.problems.stored_data import images_without_copies
from manager.control.nodes import remove_node
from manager.control.services.changes import create_service
from manager.control.services.spec_checker import SpecChecker
from manager.images import catalog, changes
from manager.images.copy_planner import COPY_RETRY_MS, CopyPlanner, ImageCopy, expire_untagged
from manager.images.holders import HolderChoice
from manager.leader.invariants import validate
from manager.store.draft import Draft
from manager.store.store import Store
from manager.store.tables import Tables
from tests.support.planners.problems import texts_of

R = TypeVar("R")
AMD64 = Platform("linux", "amd64")
GRACE_MS = int(limits.cluster_image_grace_s * 1000)
DOWN_MS = int(limits.cluster_image_holder_down_s * 1000)
NOW_NS, DAY_NS = 10**18, 86_400 * 10**9
OF_REGISTRY = "sha256:" + "e" * 64


def blob(text: str, size: int = 10) -> ImageBlob:
    return ImageBlob(f"sha256:{hashlib.sha256(text.encode()).hexdigest()}", size)


def image(version: str) -> ClusterImage:
    manifest, layers = blob(f"manifest {version}"), (blob("base", 1000), blob(version))
    return ClusterImage(
        manifest.digest, manifest=manifest, config=blob(f"config {version}"), layers=layers, platform=AMD64
    )


def spec_of(container: ContainerSpec) -> ServiceSpec:
    return ServiceSpec(name="web", task=TaskSpec(container=container))


class Bed:
    """A store with nodes, whose names begin with m for managers, and a planner whose copies succeed at once."""

    def __init__(self, names: str) -> None:
        self.tables, self.planner, self.now_ms = Tables(), CopyPlanner(), 0
        self.write(lambda draft: draft.put(Cluster(id="c", feature_level=FEATURE_LEVEL)))
        for name in names.split():
            self.join(name)

    def write(self, change: Callable[[Draft], R]) -> R:
        draft = Draft(self.tables)
        result = change(draft)
        self.tables.commit(draft.transaction())
        assert not [each for each in validate(self.tables, at_rest=False) if "image" in each]
        return result

    def join(self, name: str) -> None:
        role = NodeRole.MANAGER if name[0] == "m" else NodeRole.WORKER
        description = NodeDescription(hostname=name, platform=AMD64, feature_level=FEATURE_LEVEL)
        node = Node(
            name,
            spec=NodeSpec(role=role),
            description=description,
            status=NodeStatus(NodeState.READY),
            role=role,
        )
        self.write(lambda draft: draft.put(node))

    def set(self, name: str, **fields: object) -> None:
        node = self.tables.get(Node, name)
        assert node is not None
        self.write(lambda draft: draft.put(replace(node, **fields)))

    def begin(self, version: str, *avoid: str) -> str:
        return self.write(lambda draft: changes.begin_load(draft, image(version), avoid))

    def load(self, version: str, *names: str) -> str:
        node_id, digest = self.begin(version), image(version).id
        self.write(lambda draft: changes.add_holder(draft, digest, node_id))
        self.write(lambda draft: changes.finish_load(draft, digest, names, NOW_NS))
        self.settle()
        return digest

    def plan(self, after_ms: int = 0) -> list[str]:
        """Return the nodes that are to make a copy."""
        self.now_ms += after_ms
        self.write(lambda draft: self.planner.plan(draft, self.now_ms))
        return sorted(copy.node_id for copy in self.planner.wanted_copies(self.tables, self.now_ms))

    def settle(self) -> None:
        self.plan()
        for copy in list(self.planner.wanted_copies(self.tables, self.now_ms)):
            self.write(lambda draft, copy=copy: changes.add_holder(draft, *copy))  # type: ignore[misc]
        assert not self.plan()

    def get(self, digest: str) -> ClusterImage:
        return changes.loaded_image(self.tables, digest)

    def holders(self, digest: str) -> str:
        return " ".join(sorted(self.get(digest).holders))

    def pinned(self, text: str, digest: str = "", *, resolve: bool = True) -> tuple[ContainerSpec, list[str]]:
        async def ask_registry(_image: Reference, _auth: RegistryAuth | None) -> ResolvedImage:
            return ResolvedImage(OF_REGISTRY)

        checker = SpecChecker(cast(Store, self.tables), ask_registry)
        spec, warnings = asyncio.run(checker.with_digest(spec_of(ContainerSpec(text, digest)), resolve))
        return spec.task.container, warnings

    def create(self, text: str) -> Revision:
        spec = spec_of(self.pinned(text)[0])
        service = self.write(lambda draft: create_service(draft, spec, Random(1)))
        return cast(Revision, self.tables.get(Revision, service.revision_id))


DOWN, READY = NodeStatus(NodeState.DOWN), NodeStatus(NodeState.READY)


@pytest.mark.parametrize(
    ("nodes", "holders"),
    [("m1", "m1"), ("a m1", "a m1"), ("a b c m1", "a b m1"), ("a m1 m2 m3 m4", "m1 m2 m3")],
)
def test_up_to_three_nodes_hold_an_image_managers_first(nodes: str, holders: str) -> None:
    bed = Bed(nodes)
    assert bed.holders(bed.load("1", "web:latest")) == holders


def test_the_next_version_goes_where_its_layers_are() -> None:
    bed = Bed("m1 x y")
    bed.load("1", "web:latest")
    bed.join("a")
    assert bed.holders(bed.load("2", "web:latest")) == "m1 x y"


def test_a_load_avoids_nodes_until_none_is_left() -> None:
    bed = Bed("m1 a")
    assert (bed.begin("1"), bed.begin("1", "m1")) == ("m1", "a")
    with pytest.raises(FailedPrecondition, match="no other node can store"):
        bed.begin("1", "m1", "a")


def test_a_holder_that_stays_down_is_replaced_and_dropped_only_then() -> None:
    bed = Bed("m1 m2 m3 a")
    digest = bed.load("1", "web:latest")
    bed.set("m2", status=DOWN)
    assert not bed.plan()
    assert not bed.plan(DOWN_MS - 1), "it may be rebooting"
    assert bed.plan(1) == ["a"]
    assert bed.holders(digest) == "m1 m2 m3"
    bed.settle()
    assert bed.holders(digest) == "a m1 m3"
    bed.set("m2", status=READY)
    bed.settle()
    assert bed.holders(digest) == "m1 m2 m3"


def test_drained_and_demoted_holders_hand_over() -> None:
    bed = Bed("m1 m2 a b")
    digest = bed.load("1", "web:latest")
    bed.set("m1", spec=NodeSpec(role=NodeRole.MANAGER, availability=Availability.DRAIN))
    bed.set("a", spec=NodeSpec(availability=Availability.DRAIN))
    bed.settle()
    assert bed.holders(digest) == "b m1 m2"
    bed.join("m3")
    bed.join("m4")
    bed.set("m2", spec=NodeSpec())
    bed.settle()
    assert bed.holders(digest) == "m1 m3 m4"


def test_another_node_gets_a_copy_that_failed_and_the_first_tries_again_later() -> None:
    bed = Bed("m1 m2 m3 a")
    digest = bed.load("1", "web:latest")
    bed.write(lambda draft: changes.lose_holder(draft, digest, "m3"))
    assert bed.plan() == ["m3"]
    for pause_ms in (COPY_RETRY_MS, 2 * COPY_RETRY_MS):
        bed.planner.note_failure(ImageCopy(digest, "m3"), "full", bed.now_ms)
        bed.settle()
        assert bed.holders(digest) == "a m1 m2"
        assert not bed.plan(pause_ms - 1)
        assert bed.plan(1) == ["m3"]


def test_a_node_that_was_told_to_drop_its_copy_does_not_become_a_holder() -> None:
    bed = Bed("m1 m2 m3 a")
    digest = bed.load("1", "web:latest")
    bed.write(lambda draft: changes.add_holder(draft, digest, "a"))
    assert bed.holders(digest) == "m1 m2 m3"


def test_the_last_copy_is_guarded_and_its_loss_is_told() -> None:
    bed = Bed("a b")
    digest = bed.load("1", "web:latest")
    bed.set("a", status=DOWN)
    assert texts_of(images_without_copies, bed.tables) == [
        "image web:latest has only one copy available, on b; start a, or add a node"
    ]
    bed.set("b", status=DOWN)
    bed.plan()
    assert not bed.plan(10 * GRACE_MS)
    assert bed.holders(digest) == "a b"
    assert "only on nodes that are down" in texts_of(images_without_copies, bed.tables)[0]
    bed.write(lambda draft: remove_node(draft, "a", force=False))
    with pytest.raises(FailedPrecondition, match="only copy of image web:latest"):
        bed.write(lambda draft: remove_node(draft, "b", force=False))
    bed.write(lambda draft: remove_node(draft, "b", force=True))
    assert "no node holds image web:latest" in texts_of(images_without_copies, bed.tables)[0]
    bed.join("m1")
    assert bed.holders(bed.load("1", "web:latest")) == "m1"


def test_a_node_with_all_blobs_adopts_only_an_image_without_a_ready_holder() -> None:
    bed = Bed("m1")
    digest = bed.load("1", "web:latest")
    blobs = [each.digest for each in image("1").blobs]
    bed.join("m2")
    assert not catalog.orphans_among(bed.tables, blobs, "m2")
    bed.set("m1", status=NodeStatus(NodeState.UNKNOWN))
    assert not catalog.orphans_among(bed.tables, blobs[:-1], "m2")
    assert catalog.orphans_among(bed.tables, blobs, "m2") == [bed.get(digest)]
    bed.write(lambda draft: changes.adopt_image(draft, digest, "m2"))
    assert (bed.holders(digest), bed.get(digest).receivers) == ("m1 m2", ())


def test_a_load_stays_while_it_is_renewed_and_is_neither_listed_nor_copied() -> None:
    bed = Bed("m1 m2")
    for _ in range(3):
        bed.begin("1")
        assert not bed.plan()
        assert not bed.plan(GRACE_MS - 1)
        assert bed.get(image("1").id).receivers == ("m1",)
    assert not catalog.images_in_use(bed.tables)
    assert not bed.pinned(f"web@{image('1').id}")[0].image_from_cluster
    bed.plan(1)
    with pytest.raises(NotFound, match="load it again"):
        bed.get(image("1").id)


def test_an_image_stays_while_a_name_or_a_revision_refers_to_it() -> None:
    bed = Bed("m1")
    first, nameless = bed.load("1", "web:latest"), bed.load("0")
    revision = bed.create("web")
    second, third = bed.load("2", "web:latest"), bed.load("3", "web:latest")
    assert left_after(bed, DAY_NS) == {first, nameless, third}, second
    with pytest.raises(FailedPrecondition, match="kept for the revisions of web"):
        bed.write(lambda draft: changes.untag_image(draft, first))
    bed.write(lambda draft: draft.delete(Revision, revision.id))
    bed.write(lambda draft: changes.untag_image(draft, nameless[7:19]))
    assert left_after(bed, DAY_NS) == {third}


def left_after(bed: Bed, passed_ns: int) -> set[str]:
    bed.write(lambda draft: expire_untagged(draft, NOW_NS + passed_ns))
    bed.plan()
    bed.plan(GRACE_MS)
    return {each.id for each in bed.tables.all(ClusterImage)}


def test_an_image_that_lost_its_name_stays_for_a_day_unless_it_is_removed_or_named() -> None:
    bed = Bed("m1")
    forgotten, removed, named, newest = (bed.load(version, "web:latest") for version in "1234")
    assert [each.id for each in catalog.images_in_use(bed.tables)] == [newest]
    bed.write(lambda draft: changes.untag_image(draft, removed, if_unused=True))
    assert left_after(bed, DAY_NS - 1) == {forgotten, named, newest}
    bed.write(lambda draft: changes.tag_image(draft, named, "web:old", NOW_NS))
    with pytest.raises(NotFound, match="no longer unused"):
        bed.write(lambda draft: changes.untag_image(draft, named, if_unused=True))
    assert left_after(bed, DAY_NS) == {named, newest}


def test_untagged_images_are_bounded_and_keep_no_load_out(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(limits, "cluster_images_max", 2)
    monkeypatch.setattr(limits, "cluster_images_untagged_max", 2)
    bed = Bed("m1")
    for version in "12345":
        bed.load(version, "web:latest")
    assert len(left_after(bed, 0)) == 3


def test_the_digest_of_a_push_goes_with_the_last_name_of_its_repository() -> None:
    bed, pushed = Bed("m1"), f"r.example/web@{OF_REGISTRY}"
    digest = bed.load("1", "web:1", "r.example/web:1", "r.example/web:2")
    bed.write(lambda draft: changes.record_push(draft, digest, pushed))
    bed.write(lambda draft: changes.untag_image(draft, "r.example/web:1"))
    assert bed.get(digest).repo_digests == (pushed,)
    bed.write(lambda draft: changes.untag_image(draft, "r.example/web:2"))
    assert not bed.get(digest).repo_digests


def test_a_collection_and_a_new_revision_exclude_each_other() -> None:
    bed = Bed("m1")
    digest = bed.load("1", "web:latest")
    bed.write(lambda draft: changes.untag_image(draft, "web"))
    bed.plan()
    collection = Draft(bed.tables)
    bed.planner.plan(collection, GRACE_MS)
    bed.create(f"web@{digest}")
    with pytest.raises(Conflict):
        bed.tables.commit(collection.transaction())


def test_several_names_go_by_id_only_with_force() -> None:
    bed = Bed("m1")
    digest = bed.load("1", "web:latest")
    bed.write(lambda draft: changes.tag_image(draft, "web", "docker.io/library/web:1", NOW_NS))
    with pytest.raises(FailedPrecondition, match="several names"):
        bed.write(lambda draft: changes.untag_image(draft, digest))
    assert bed.write(lambda draft: changes.untag_image(draft, digest, force=True)).names == (
        "web:1",
        "web:latest",
    )


@pytest.mark.parametrize(
    ("fields", "says"),
    [
        ({"platform": Platform("linux", "arm64")}, "build it with --platform linux/amd64"),
        ({"config": ImageBlob("../x", 1)}, "digests are sha256"),
        ({"id": OF_REGISTRY}, "digest of its manifest"),
        ({"labels": {"a": "b" * limits.cluster_image_record_bytes_max}}, "smaller labels"),
        ({"layers": ()}, "with other blobs"),
    ],
)
def test_loads_that_are_refused(fields: dict[str, object], says: str) -> None:
    bed = Bed("m1")
    bed.load("1")
    with pytest.raises((InvalidArgument, FailedPrecondition), match=says):
        bed.write(lambda draft: changes.begin_load(draft, replace(image("1"), **fields)))


@pytest.mark.parametrize(
    ("text", "resolve", "from_cluster"),
    [
        ("web", True, True),
        ("web:latest", False, True),
        ("localhost/web", True, True),
        ("web:2", True, False),
        ("docker.io/library/web", True, False),
        ("registry.example/web", True, False),
        (f"registry.example/any@{image('1').id}", True, True),
    ],
)
def test_what_a_reference_stands_for(text: str, resolve: bool, from_cluster: bool) -> None:
    bed = Bed("m1")
    digest = bed.load("1", "web:latest", "localhost/web:latest", "registry.example/web:latest")
    container, warnings = bed.pinned(text, resolve=resolve)
    assert (container.image_from_cluster, warnings) == (from_cluster, [])
    assert container.image_digest == (digest if from_cluster else OF_REGISTRY)


def test_a_service_keeps_its_image_until_it_is_asked_for_again_and_after_the_name_is_gone() -> None:
    bed = Bed("m1")
    first = bed.load("1", "web:latest")
    bed.create("web")
    second = bed.load("2", "web:latest")
    assert bed.pinned("web", first, resolve=False)[0].image_digest == first
    assert bed.pinned("web", first)[0].image_digest == second
    bed.write(lambda draft: changes.untag_image(draft, "web"))
    container, (warning,) = bed.pinned("web", first)
    assert container.image_digest == first
    assert "write docker.io/library/web:latest to use the registry's" in warning


def test_a_worker_may_read_what_it_holds_or_needs() -> None:
    bed = Bed("m1 m2 a b c d")
    digest = bed.load("1", "web:latest")
    revision = bed.create("web")
    for node, state in (("b", TaskState.PREPARING), ("c", TaskState.FAILED)):
        task = Task(node, revision_id=revision.id, node_id=node, status=TaskStatus(state))
        bed.write(lambda draft, task=task: draft.put(task))  # type: ignore[misc]
    assert [node for node in "abcd" if catalog.may_read(bed.tables, node, bed.get(digest))] == ["a", "b"]


def test_holders_are_chosen_once_for_all_images_that_need_no_change() -> None:
    bed = Bed("m1 w1")
    for version in "123":
        bed.load(version, f"web:{version}")
    with patch.object(HolderChoice, "choose", autospec=True, side_effect=HolderChoice.choose) as choose:
        assert (bed.plan(), choose.call_count) == ([], 1)
    bed.join("w2")
    assert bed.plan() == ["w2"] * 3
