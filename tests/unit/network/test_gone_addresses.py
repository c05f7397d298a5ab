"""Which addresses tasks refuse to connect to."""

from agent.network.desired.gone_addresses import GoneAddresses
from agent.network.firewall import Family
from covey import limits
from covey.model.networks.tables import EndpointRow


def rows(**addresses: str) -> dict[str, EndpointRow]:
    return {id: EndpointRow(endpoint_id=id, addresses=tuple(each.split())) for id, each in addresses.items()}


def test_an_address_is_gone_from_when_its_endpoint_leaves_until_another_has_it() -> None:
    gone = GoneAddresses().after(rows(a="10.0.0.2 fd00::2", b="10.0.0.3"))
    assert gone.elements == {Family.IPV4: {}, Family.IPV6: {}}
    gone = gone.after(rows(b="10.0.0.3")).after(rows(c="10.0.0.3"))
    assert gone.elements == {Family.IPV4: {"10.0.0.2": ""}, Family.IPV6: {"fd00::2": ""}}
    assert gone.after(rows(c="10.0.0.3", d="10.0.0.2 fd00::2")).elements == {Family.IPV4: {}, Family.IPV6: {}}


def test_only_the_latest_are_kept() -> None:
    addresses = [f"10.0.{each // 200}.{each % 200}" for each in range(limits.gone_addresses_max + 3)]
    gone = GoneAddresses()
    for each in addresses:
        gone = gone.after(rows(a=each))
    assert list(gone.elements[Family.IPV4]) == addresses[2:-1]
