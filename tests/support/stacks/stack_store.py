"""The stack `shop` as specs, and stores on which it is deployed."""

from random import Random

from msgspec.structs import replace

from covey.feature_level import FEATURE_LEVEL
from covey.model.objects import Cluster, Revision, StoredFile
from covey.model.project_data import kept_volumes
from covey.model.specs import (
    ContainerSpec,
    EndpointSpec,
    FileReference,
    Mount,
    NetworkAttachmentSpec,
    NetworkSpec,
    PortConfig,
    ServiceSpec,
    StoredFileSpec,
    TaskSpec,
)
from covey.model.stacks import NAMESPACE_LABEL, NewFile, StackMaker
from covey.model.states import FileKind, MountKind
from covey.v1.control_pb2 import StackAction
from covey.validation.validate import check_service
from manager.control.files.changes import update_file
from manager.control.files.revoked_data import newest_content
from manager.control.services import update_service
from manager.control.stacks.deploy import Deployment, WantedStack, deploy_stack
from manager.control.stacks.stack_server import with_maker_labels
from manager.releases.stacks import services_of
from manager.store.draft import Draft
from manager.store.tables import Tables
from tests.support.planners.cluster_objects import change
from tests.support.planners.data_cluster import with_mounts

LABELS = {NAMESPACE_LABEL: "shop"}
NET = NetworkSpec("shop_default", LABELS)


def service(name: str, image: str = "web:1", secrets: tuple[str, ...] = (), port: int = 0) -> ServiceSpec:
    container = ContainerSpec(image=image, secrets=tuple(FileReference(each) for each in secrets))
    ports = (PortConfig(target_port=80, published_port=port),) if port else ()
    task = TaskSpec(container, networks=(NetworkAttachmentSpec(NET.name),))
    return ServiceSpec(f"shop_{name}", LABELS, task, endpoint=EndpointSpec(ports=ports))


def secret(data: bytes) -> NewFile:
    return NewFile(StoredFileSpec(FileKind.SECRET, "shop_key", LABELS), data)


def stack(*services: ServiceSpec, prune: bool = False, **others: object) -> WantedStack:
    names = frozenset(each.name for each in services)
    return replace(WantedStack("shop", (NET,), (), services, names, prune), **others)


class StackStore:
    """A store on which stacks are deployed."""

    def __init__(self) -> None:
        self.tables = Tables()
        self.rng = Random(1)
        change(self.tables, Cluster(id="c", volumes_migrated=True))

    def deploy(self, wanted: WantedStack) -> Deployment:
        draft = Draft(self.tables)
        done = deploy_stack(draft, wanted, self.rng, 1, "anna")
        if transaction := draft.transaction():
            self.tables.commit(transaction)
        return done

    def actions(self, wanted: WantedStack) -> dict[str, str]:
        """Deploy a stack, and return what happened to each part."""
        parts = self.deploy(wanted).parts
        return {part.name: StackAction.Name(part.action).removeprefix("STACK_ACTION_") for part in parts}

    def spec(self, name: str) -> ServiceSpec:
        revision = self.tables.get(Revision, services_of(self.tables, "shop")[f"shop_{name}"].revision_id)
        assert revision is not None
        return revision.spec

    def update(self, name: str, spec: ServiceSpec) -> None:
        present, draft = services_of(self.tables, "shop")[f"shop_{name}"], Draft(self.tables)
        update_service(draft, present.id, present.meta.version, spec, self.rng)
        self.tables.commit(draft.transaction())


CACHE = Mount(MountKind.VOLUME, target="/cache")
DB = with_mounts(service("db"), CACHE)


class StoreWithDatabase(StackStore):
    """A store on which the service `db` is deployed, whose image declares `/data`."""

    def __init__(self) -> None:
        super().__init__()
        (cluster,) = self.tables.all(Cluster)
        change(self.tables, replace(cluster, feature_level=FEATURE_LEVEL, volumes_migrated=True))

    def up(
        self,
        spec: ServiceSpec = DB,
        declared: tuple[str, ...] | None = ("/data/",),
        maker: StackMaker = StackMaker.COMPOSE,
    ) -> Deployment:
        done = self.deploy(with_maker_labels(stack(spec, maker=maker, image_volumes={spec.name: declared})))
        check_service(self.spec("db"), 4789, 2377)
        return done

    def replaces(self, spec: ServiceSpec = DB, declared: tuple[str, ...] | None = ("/data/",)) -> bool:
        return self.up(spec, declared).parts[-1].replaces_tasks

    @property
    def kept(self) -> dict[str, str]:
        return kept_volumes(self.spec("db"))


class StoreWithSecret(StackStore):
    def set_level(self, level: int) -> None:
        change(self.tables, replace(self.tables.get(Cluster, "c"), feature_level=level))

    def deploy_key(self, key: bytes, image: str = "a:1") -> str:
        return "".join(
            self.deploy(stack(service("web", image, ("shop_key",)), files=(secret(key),))).warnings
        )

    def set_key(self, key: bytes | None, *, revoke: bool = False) -> None:
        (file,), draft = self.tables.all(StoredFile), Draft(self.tables)
        update_file(draft, file.id, file.meta.version, file.spec, key, self.rng, 1, revoke=revoke)
        self.tables.commit(draft.transaction())

    @property
    def key(self) -> bytes:
        (file,) = self.tables.all(StoredFile)
        assert self.spec("web").task.container.secrets[0].version == file.versions[-1].number
        return newest_content(self.tables, file).data
