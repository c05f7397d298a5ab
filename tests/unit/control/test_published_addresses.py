"""A port can only be published on an address whose IP version the tasks have."""

import pytest

from covey.errors import FailedPrecondition
from covey.model.objects import Network
from covey.model.specs import EndpointSpec, NetworkSpec, PortConfig, ServiceSpec
from covey.model.states import PublishMode
from manager.control.services.changes import check_published_addresses

OLD = Network(spec=NetworkSpec(name="old"))
BOTH = Network(spec=NetworkSpec(name="both", ipv6=True))
SIX = Network(spec=NetworkSpec(name="six", ipv4=False, ipv6=True))


def spec(address: str, *, host: bool = False) -> ServiceSpec:
    mode = PublishMode.HOST if host else PublishMode.INGRESS
    port = PortConfig(target_port=80, published_port=80, publish_mode=mode, published_address=address)
    return ServiceSpec(endpoint=EndpointSpec(ports=(port,)))


@pytest.mark.parametrize(
    ("wanted", "joined", "ingress"),
    [
        (spec("192.0.2.1"), (), (OLD,)),
        (spec("fd00::1"), (OLD,), (BOTH,)),
        (spec("fd00::1"), (), ()),  # the next ingress network may have it
        (spec("192.0.2.1", host=True), (), ()),
        (spec("fd00::1", host=True), (OLD, SIX), (OLD,)),
        (spec("", host=True), (SIX,), ()),
    ],
)
def test_addresses_with_the_ip_version_of_the_tasks_are_accepted(
    wanted: ServiceSpec, joined: tuple[Network, ...], ingress: tuple[Network, ...]
) -> None:
    check_published_addresses(wanted, joined, ingress)


@pytest.mark.parametrize(
    ("wanted", "joined", "ingress", "says"),
    [
        (spec("fd00::1"), (BOTH,), (OLD,), "is IPv6, which the ingress network 'old' does not"),
        (spec("fd00::1", host=True), (), (BOTH,), "is IPv6, which no network of the service has"),
        (spec("fd00::1", host=True), (OLD,), (), "publish on an IPv4 address"),
        (spec("192.0.2.1", host=True), (SIX,), (), "is IPv4, which no network of the service has"),
    ],
)
def test_addresses_with_another_ip_version_are_refused(
    wanted: ServiceSpec, joined: tuple[Network, ...], ingress: tuple[Network, ...], says: str
) -> None:
    with pytest.raises(FailedPrecondition, match=says):
        check_published_addresses(wanted, joined, ingress)
