"""Deploys a stack file through the servers of one manager."""

from random import Random
from typing import NoReturn

from cli.compose import LoadedStack, convert, load_stack, read_file
from covey.feature_level import FEATURE_LEVEL
from covey.model.objects import Service
from covey.model.stacks import StackSpecs
from covey.v1 import control_pb2 as pb
from covey.v1 import specs_pb2
from covey.wire.codec import to_message
from covey.wire.method import Caller, Role
from manager.control.services.service_server import ServiceServer
from manager.control.services.spec_checker import SpecChecker
from manager.control.stacks.stack_server import StackServer
from manager.releases.stacks import services_of
from manager.store.store import Store

CALLER = Caller(Role.LOCAL)
DATA = "volumes: [data:/data]"


def file_of(*keys: str, rest: str = "", folder: str = "/app") -> LoadedStack:
    text = "\n    ".join(("services:\n  web:", "image: web:1", *keys)) + f"\nvolumes:\n  data:\n{rest}\n"

    def read(path: str, required: bool = True) -> bytes | None:
        return text.encode() if path.endswith(".yml") else None

    return load_stack([f"{folder}/stack.yml"], {}, read, folder)


def specs_of(loaded: LoadedStack) -> StackSpecs:
    return convert(loaded, "shop", read_file)


class StackServers:
    """The servers of one manager."""

    def __init__(self, store: Store) -> None:
        async def ask(*_: object) -> NoReturn:
            raise AssertionError("no registry is asked")

        self.store = store
        self.stacks = StackServer(store, Random(1), SpecChecker(store, ask), "")
        self.services = ServiceServer(store, Random(2), ask, "")

    @property
    def web(self) -> Service:
        return services_of(self.store, "shop")["shop_web"]

    async def deploy(self, specs: StackSpecs, *, plan: bool = False) -> list[str]:
        request = pb.DeployStackRequest(
            name="shop",
            feature_level=FEATURE_LEVEL,
            networks=[to_message(each, specs_pb2.NetworkSpec) for each in specs.networks],
            services=[to_message(each, specs_pb2.ServiceSpec) for each in specs.services],
            resolve_images=pb.RESOLVE_IMAGES_NEVER,
            known_warnings=specs.known_warnings,
            plan=plan,
        )
        return list((await self.stacks._deploy_stack(request, CALLER)).warnings)

    async def update(self, specs: StackSpecs) -> list[str]:
        request = pb.UpdateServiceRequest(
            service_id=self.web.id,
            version=self.web.meta.version,
            spec=to_message(specs.services[0], specs_pb2.ServiceSpec),
            feature_level=FEATURE_LEVEL,
        )
        return list((await self.services._update_service(request, CALLER)).warnings)

    async def roll_back(self) -> list[str]:
        request = pb.RollBackStackRequest(name="shop")
        return list((await self.stacks._roll_back_stack(request, CALLER)).warnings)
