"""Which last lines of a task get the remedy for listening on the service's name."""

import pytest

from cli.own_name_hint import failed_binds, own_name_hint
from covey.model.objects import Service, VirtualIp
from covey.model.specs import NetworkAttachmentSpec, ServiceSpec, TaskSpec

SPEC = ServiceSpec("bus_nats1", task=TaskSpec(networks=(NetworkAttachmentSpec("n", ("nats1",)),)))
SERVICE = Service(virtual_ips=(VirtualIp(network_id="n", address="10.0.1.2"),))


@pytest.mark.parametrize(
    ("line", "is_meant"),
    [
        ("listen tcp 10.0.1.2:6222: bind: cannot assign requested address", True),
        ("java.net.BindException: Cannot assign requested address", True),
        ("Error: listen EADDRNOTAVAIL: address not available 10.0.1.2:80", True),
        ("listen tcp 10.0.1.20:6222: bind: cannot assign requested address", False),
        ("bind() to [::1]:80 failed (99: Cannot assign requested address)", False),
        ("dial tcp: connect: cannot assign requested address", False),
        ("listen tcp 10.0.1.2:6222: bind: address already in use", False),
    ],
)
def test_only_a_bind_to_the_virtual_address_is_meant(line: str, is_meant: bool) -> None:
    assert ("`hostname: nats1`" in own_name_hint(failed_binds([line]), SERVICE, SPEC)) == is_meant
    assert not own_name_hint(failed_binds([line]), Service(), SPEC)
