"""Texts about the address records that the leader keeps in DNS."""

from collections.abc import Iterable, Mapping

from covey import limits
from covey.model.cluster.pause import RESUME_COMMAND
from covey.model.names import listed
from covey.model.objects import AddressRecords, Cluster, NodeAddress, PublishedName
from covey.model.quantity import duration_text
from covey.model.routing.address_records import AddressState, WantedAddresses, in_order

IRREPLACEABLE_REMEDY = (
    "bring a node back, or publish another: `covey node update --dns-address ADDRESS NODE`; "
    "to point the name elsewhere, first run `covey route dns disable`"
)
_STATES: Mapping[str, str] = {
    AddressState.PUBLISHED: "published",
    AddressState.LAST: "published; its host reboots, but no other can replace it",
    AddressState.UNTESTED: "not yet reached by another node",
    AddressState.RETURNING: f"withdrawn until it has been healthy for {duration_text(limits.dns_return_ms * 10**6)}",
    AddressState.REBOOTING: "withdrawn for a reboot",
    AddressState.DOWN: "withdrawn: the node is down",
    AddressState.NO_ROUTES: "withdrawn: the node cannot serve routes",
    AddressState.KEPT_OUT: "withdrawn: --dns-address none",
    AddressState.FORMER: "withdrawn: no node has it any more",
}


def state_text(address: NodeAddress) -> str:
    """Say what the leader does with an address, and why."""
    if address.state == AddressState.FORMER and address.error:
        return f"withdrawn: {address.error}"
    return _STATES.get(address.state, address.state)


def served_state_text(records: AddressRecords, address: NodeAddress) -> str:
    """As `state_text`, but no address is called withdrawn while a name server gives it."""
    said = state_text(address)
    if any(address.address in each.addresses for each in records.names):
        return said.replace("withdrawn", "still in DNS, but to be withdrawn")
    return said


def progress_text(name: PublishedName, wanted: WantedAddresses) -> str:
    """Say in a word how a name's records stand. `is_settled` is of the last round, and the next may hang."""
    found = frozenset(name.addresses)
    if name.error or wanted.irreplaceable(found):
        return "failing"
    return (
        "in sync" if name.is_settled and wanted.present <= found and not wanted.absent & found else "changing"
    )


def ttl_text(seconds: int) -> str:
    """Format a TTL."""
    return duration_text(seconds * 10**9)


def addresses_text(records: AddressRecords, addresses: Iterable[str]) -> str:
    """List addresses with their nodes."""
    nodes = {each.address: each.node_name for each in records.addresses}
    texts = [f"{each} ({nodes[each]})" if each in nodes else each for each in in_order(addresses)]
    return ", ".join(texts) or "no address"


def served_text(records: AddressRecords, name: PublishedName) -> str:
    """Say what the name servers give for a name."""
    ttl = f", with a TTL of {ttl_text(name.ttl_s)}" if name.addresses else ""
    return f"the name servers of {name.name} give {addresses_text(records, name.addresses)}{ttl}"


def error_text(name: PublishedName) -> str:
    """Say why the records of a name cannot be kept."""
    return f"{name.name}: {name.error}" + (f" ({name.detail})" if name.detail else "")


def irreplaceable_text(records: AddressRecords, name: PublishedName, wanted: WantedAddresses) -> str:
    """Say which addresses a name keeps only because they are its last; empty if none."""
    if not (kept := wanted.irreplaceable(frozenset(name.addresses))):
        return ""
    return f"{name.name} keeps {addresses_text(records, kept)}, because no healthy node can replace that"


def fault_texts(records: AddressRecords, wanted: WantedAddresses) -> list[str]:
    """Say what is wrong with each name, and what to do."""
    kept = filter(None, (irreplaceable_text(records, each, wanted) for each in records.names))
    errors = (error_text(each) for each in records.names if each.error)
    return [*errors, *(f"{each}; {IRREPLACEABLE_REMEDY}" for each in kept)]


def published_texts(cluster: Cluster) -> list[str]:
    """Say for each name what is published."""
    if (records := cluster.address_records) is None:
        return []
    if cluster.is_paused:
        return [
            f"the records of {listed([each.name for each in records.names])} are not kept before `{RESUME_COMMAND}`"
        ]
    return [served_text(records, each) for each in records.names]


def foreign_texts(records: AddressRecords) -> list[str]:
    """Warn of the addresses that Covey never removes. Those of a failing name may be a proxy's."""
    own = {each.address for each in records.addresses}
    return [
        f"{each.name} also has {listed(others)}, which Covey does not publish and never removes; if that is a node, "
        "state it: covey node update --dns-address ADDRESS NODE"
        for each in records.names
        if not each.error and (others := [address for address in each.addresses if address not in own])
    ]
