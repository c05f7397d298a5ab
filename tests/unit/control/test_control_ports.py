"""A published port that another service has is refused before anything is stored."""

from random import Random

import pytest
from msgspec.structs import replace

from covey.errors import ResourceExhausted
from covey.model.objects import Service
from covey.model.one_offs import mode_for
from covey.model.specs import (
    ContainerSpec,
    EndpointSpec,
    OneOff,
    PortConfig,
    RestartPolicy,
    ServiceSpec,
    TaskSpec,
)
from covey.model.stacks import NAMESPACE_LABEL, StackMaker, with_maker
from covey.model.states import Protocol, PublishMode
from manager.control.services import create_service, remove_service, update_service
from manager.control.services.changes import put_service
from manager.store.draft import Draft
from manager.store.tables import Tables

WEB = PortConfig(target_port=80, published_port=8080)


def spec(name: str, *ports: PortConfig) -> ServiceSpec:
    task = TaskSpec(container=ContainerSpec(image="demo/web"))
    return ServiceSpec(name=name, task=task, endpoint=EndpointSpec(ports=ports))


def created(tables: Tables, name: str, *ports: PortConfig) -> Service:
    draft = Draft(tables)
    service = create_service(draft, spec(name, *ports), Random(name))
    tables.commit(draft.transaction())
    return service


def port(
    mode: PublishMode = PublishMode.INGRESS, protocol: Protocol = Protocol.TCP, number: int = 8080
) -> PortConfig:
    return PortConfig(target_port=1, published_port=number, publish_mode=mode, protocol=protocol)


@pytest.mark.parametrize("mode", PublishMode)
def test_a_taken_port_is_refused_and_its_service_named(mode: PublishMode) -> None:
    tables = Tables()
    created(tables, "a", WEB)
    draft = Draft(tables)
    with pytest.raises(ResourceExhausted, match="port 8080/tcp is taken by service a; publish another one"):
        create_service(draft, spec("b", port(mode)), Random(1))
    assert not draft.transaction()


def test_ports_that_do_not_conflict_are_accepted() -> None:
    tables = Tables()
    created(tables, "a", WEB, port(PublishMode.HOST, number=9000))
    created(tables, "udp", port(protocol=Protocol.UDP))
    created(tables, "other", port(number=8081))
    created(tables, "any", port(number=0))
    created(tables, "beside", port(PublishMode.HOST, number=9000))  # the scheduler keeps them apart


def test_a_removed_service_frees_its_ports() -> None:
    tables = Tables()
    service = created(tables, "a", WEB)
    draft = Draft(tables)
    remove_service(draft, service.id)
    tables.commit(draft.transaction())
    created(tables, "b", WEB)


def test_an_update_only_checks_new_ports() -> None:
    tables = Tables()
    created(tables, "a", WEB)
    mine = created(tables, "b", port(number=9090))
    version = tables.get(Service, mine.id).meta.version  # type: ignore[union-attr]
    update_service(
        Draft(tables), mine.id, version, spec("b", port(number=9090), port(number=9091)), Random(2)
    )
    with pytest.raises(ResourceExhausted, match="taken by service a"):
        update_service(Draft(tables), mine.id, version, spec("b", WEB), Random(2))


OF_STACK = {NAMESPACE_LABEL: "shop"}


@pytest.mark.parametrize(
    ("holder", "hint"),
    [
        ({"one_off": OneOff(), "mode": mode_for(RestartPolicy())}, "free it with `covey stop a`"),
        ({"labels": OF_STACK}, "add --prune"),
        ({"labels": with_maker(OF_STACK, StackMaker.COMPOSE)}, "add --remove-orphans"),
        ({"labels": {NAMESPACE_LABEL: "blog"}}, "publish another one$"),
    ],
)
def test_the_hint_fits_what_has_the_port(holder: dict[str, object], hint: str) -> None:
    draft = Draft(Tables())
    put_service(draft, replace(spec("a", WEB), **holder), Random(1), "")
    with pytest.raises(ResourceExhausted, match=hint):
        create_service(draft, replace(spec("b", WEB), labels=OF_STACK), Random(2))
