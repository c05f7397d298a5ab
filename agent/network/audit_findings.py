"""What an audit says of a node's networks: each repair operation becomes a finding. Pure."""

from collections.abc import Iterable, Iterator, Mapping, Sequence

from covey import limits
from covey.model.diagnosis.audit import Finding

from . import names, ops
from .ops import NetworkOperation
from .state import Link, Netns

_TABLE = {
    names.VIP_TABLE: "VIP",
    names.MESH_TABLE: "rule",
    names.UNDERLAY_TABLE: "rule",
    names.GATEWAY_TABLE: "rule",
}


def audit_findings(steps: Sequence[NetworkOperation], have: Mapping[str, Netns]) -> Iterator[Finding]:
    """One finding for each thing that the plan `steps` would repair; `have` is what it began with.

    Of a namespace or link that has to be created, only that is said, and nothing of its contents.
    """
    new_netns = {step.netns for step in steps if isinstance(step, ops.CreateNetns)}
    new_links = {(step.netns, step.link.name) for step in steps if isinstance(step, ops.CreateLink)}
    new_links |= {step.link.peer for step in steps if isinstance(step, ops.CreateLink) and step.link.peer}
    removed_netns = {step.netns for step in steps if isinstance(step, ops.RemoveNetns)}
    for step in steps:
        if step.netns in new_netns and not isinstance(step, ops.CreateNetns):
            continue
        if step.netns in removed_netns and not isinstance(step, ops.RemoveNetns | ops.CreateNetns):
            continue
        if isinstance(step, ops.CreateLink | ops.SetLink):
            if _leads_to(step.link, new_netns):
                continue
        elif (step.netns, _link_of(step)) in new_links and not isinstance(step, ops.RemoveLink):
            continue
        yield from _finding(step, have, new_links, new_netns)


def _leads_to(link: Link, new_netns: Iterable[str]) -> bool:
    return link.peer is not None and link.peer[0] in new_netns


def _link_of(step: NetworkOperation) -> str:
    match step:
        case ops.AddAddress(_, address) | ops.RemoveAddress(_, address):
            return address.link
        case ops.AddRoute(_, route) | ops.RemoveRoute(_, route):
            return route.link
        case ops.SetBridgePort(_, name):
            return name
        case ops.SetLinkSysctl(_, path):
            return path.split("/")[3] if path.count("/") >= 4 else ""
        case (
            ops.AddBridgeFdbEntry(_, link)
            | ops.RemoveBridgeFdbEntry(_, link)
            | ops.SetVxlanFdbEntry(_, link)
            | ops.RemoveVxlanFdbEntry(_, link)
            | ops.SetNeighbour(_, link)
            | ops.RemoveNeighbour(_, link)
        ):
            return link
        case _:
            return ""


def _finding(
    step: NetworkOperation, have: Mapping[str, Netns], new_links: Iterable[object], new_netns: Iterable[str]
) -> Iterator[Finding]:
    where = step.netns or "the node"
    now = have.get(step.netns, Netns())
    match step:
        case ops.CreateNetns():
            yield Finding("namespace", where, "is missing")
        case ops.RemoveNetns():
            if step.netns not in new_netns:
                yield Finding("namespace", where, "is not needed here")
        case ops.CreateLink(_, link):
            words = "has the wrong type" if link.name in now.links else "is missing"
            yield Finding("link", where, f"{link.name} {words}")
        case ops.RemoveLink(_, name):
            if (step.netns, name) not in new_links:
                yield Finding("link", where, f"{name} is not needed here")
        case ops.SetLink(_, link):
            if link.name in now.links:
                yield Finding("link", where, f"{link.name} {_difference(now.links[link.name], link)}")
        case ops.SetBridgePort(_, name):
            yield Finding("link", where, f"{name} has the wrong settings as a port of its bridge")
        case (
            ops.SetSysctl(_, path, value)
            | ops.SetLinkSysctl(_, path, value)
            | ops.SetLateSysctl(_, path, value)
        ):
            yield Finding("sysctl", where, f"{path} is {now.sysctls.get(path, 'missing')}, not {value}")
        case ops.ReplaceTable() | ops.EditTable() | ops.RemoveTable():
            yield from _rules(step, where, now)
        case ops.RemoveAddress(_, address) if address in now.unrouted:
            pass  # adding it again brings its route back
        case _:
            yield _entry(step, where, now)


def _entry(step: NetworkOperation, where: str, now: Netns) -> Finding:
    match step:
        case ops.AddAddress(_, address) if address in now.unrouted:
            return Finding("route", where, f"to the subnet of {address.cidr} is missing on {address.link}")
        case ops.AddAddress(_, address):
            return Finding("address", where, f"{address.cidr} is missing on {address.link}")
        case ops.RemoveAddress(_, address):
            return Finding("address", where, f"{address.cidr} on {address.link} is not needed here")
        case ops.AddRoute(_, route):
            by = f" by {route.via}" if route.via else ""
            return Finding("route", where, f"{route.cidr}{by} on {route.link} is missing")
        case ops.RemoveRoute(_, route):
            words = f"{route.cidr} by {route.via} on {route.link} is not needed here"
            return Finding("route", where, words)
        case ops.AddRoutingRule(_, rule):
            return Finding(
                "rule", where, f"packets with mark {rule.mark:#x} do not use routing table {rule.table}"
            )
        case ops.RemoveRoutingRule(_, rule):
            words = (
                f"packets with mark {rule.mark:#x} use routing table {rule.table}, which is not needed here"
            )
            return Finding("rule", where, words)
        case ops.AddBridgeFdbEntry(_, link, mac):
            return Finding("FDB", where, f"{mac} is missing on {link}")
        case ops.RemoveBridgeFdbEntry(_, link, mac):
            return Finding("FDB", where, f"{mac} on {link} is not needed here")
        case ops.SetVxlanFdbEntry(_, link, mac, vtep):
            was = now.vxlan_fdb.get((link, mac))
            words = f"{mac} leads to {was}, not {vtep}" if was else f"{mac} to {vtep} is missing"
            return Finding("FDB", where, f"{words} on {link}")
        case ops.RemoveVxlanFdbEntry(_, link, mac):
            return Finding("FDB", where, f"{mac} on {link} is not needed here")
        case ops.SetNeighbour(_, link, ip, mac):
            was = now.neighbours.get((link, ip))
            words = f"{ip} is {was}, not {mac}" if was else f"{ip} at {mac} is missing"
            return Finding("neighbour", where, f"{words} on {link}")
        case ops.RemoveNeighbour(_, link, ip):
            return Finding("neighbour", where, f"{ip} on {link} is not needed here")
        case _:
            said = str(step)[: limits.audit_finding_chars_max]
            return Finding("other", where, f"{type(step).__name__} would be needed: {said}")


def _rules(
    step: ops.ReplaceTable | ops.EditTable | ops.RemoveTable, where: str, now: Netns
) -> Iterator[Finding]:
    if isinstance(step, ops.RemoveTable):
        yield Finding(_kind(step.name), where, f"table {step.name} is not needed here")
        return
    name = step.table.name
    if isinstance(step, ops.ReplaceTable):
        words = "has the wrong base chains or maps" if name in now.nft_states else "is missing"
        yield Finding(_kind(name), where, f"table {name} {words}")
        return
    chains_now = now.nft_states[name].chains
    for chain in step.put:
        words = "has the wrong rules" if chain.name in chains_now else "is missing"
        yield Finding(_kind(name), where, f"chain {chain.name} of table {name} {words}")
    for chain_name in step.drop:
        yield Finding(_kind(name), where, f"chain {chain_name} of table {name} is not needed here")
    for each, keys in step.unset.items():
        for key in keys:
            if key not in step.set.get(each, {}):
                words = f"{key} in map {each} of table {name} is not needed here"
                yield Finding(_kind(name), where, words)
    for each, elements in step.set.items():
        there = now.nft_states[name].maps.get(each, {})
        for key, chain_name in elements.items():
            words = (
                f"leads to {there[key] or 'nothing'}, not to {chain_name}" if key in there else "is missing"
            )
            yield Finding(_kind(name), where, f"{key} in map {each} of table {name} {words}")


def _kind(table: str) -> str:
    return next((kind for name, kind in _TABLE.items() if table.startswith(name)), "rule")


def _difference(now: Link, wanted: Link) -> str:
    parts = []
    if now.up != wanted.up:
        parts.append("is up" if now.up else "is down")
    if now.master != wanted.master:
        parts.append(f"is on bridge {now.master or 'none'}, not {wanted.master or 'none'}")
    if wanted.mtu and now.mtu != wanted.mtu:
        parts.append(f"has MTU {now.mtu}, not {wanted.mtu}")
    if wanted.mac and now.mac != wanted.mac:
        parts.append(f"has MAC {now.mac}, not {wanted.mac}")
    return ", ".join(parts) or "has the wrong settings"


def count_elements(want: Mapping[str, Netns]) -> int:
    """How many things there are to compare."""
    return sum(
        1
        + len(each.links)
        + len(each.addresses)
        + len(each.routes)
        + len(each.routing_rules)
        + len(each.bridge_fdb)
        + len(each.vxlan_fdb)
        + len(each.neighbours)
        + len(each.sysctls)
        + sum(
            sum(len(chain.rules) for chain in table.all_chains())
            + sum(len(one.elements) for one in table.maps)
            for table in each.nft_tables.values()
        )
        for each in want.values()
    )
