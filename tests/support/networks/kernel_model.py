"""A model of the kernel's network state, and of other programs that tamper with it."""

from dataclasses import replace
from ipaddress import ip_address

from hypothesis import strategies as st

from agent.network import names, ops
from agent.network.firewall import NftTableState
from agent.network.ops import NetworkOperation
from agent.network.state import NEW_NETNS, NODE, Address, BridgePort, Link, LinkKind, Netns, Route

KERNEL_PORT = BridgePort(learning=True, flood=True, multicast_flood=True)
EMPTY_NODE = {NODE: Netns()}


class Kernel:
    """A model of the kernel that refuses what the kernel does, such as an address on a missing link."""

    def __init__(self, node: dict[str, Netns], broken: set[str]) -> None:
        self.node = dict(node)
        self.broken = set(broken)

    def run(self, steps: list[NetworkOperation]) -> None:
        for step in steps:
            self.step(step)

    def step(self, step: NetworkOperation) -> None:
        match step:
            case ops.CreateNetns(name):
                assert name not in self.node
                assert name not in self.broken
                self.node[name] = NEW_NETNS
            case ops.RemoveNetns(name):
                gone = self.node.pop(name, None)
                self.broken.discard(name)
                for link in gone.links.values() if gone else ():
                    if link.kind is LinkKind.VETH:
                        self._drop_far_end(name, link.name)
            case ops.CreateLink(name, link, other):
                self._create(name, link, other)
            case ops.RemoveLink(name, link_name):
                self._drop_far_end(name, link_name)
                self._drop(name, link_name)
            case _:
                self.node[step.netns] = self._inside(self.node[step.netns], step)

    def _create(self, name: str, link: Link, other: Link | None) -> None:
        here = self.node[name]
        assert link.name not in here.links
        assert not link.master or here.links[link.master].kind is LinkKind.BRIDGE
        made = replace(link, port=KERNEL_PORT if link.master else None)
        self.node[name] = replace(here, links={**here.links, link.name: made})
        if link.peer is not None:
            assert other is not None
            far, end = link.peer
            there = self.node[far]
            assert end not in there.links
            down = replace(other, up=False, peer=(name, link.name))
            self.node[far] = replace(there, links={**there.links, end: down})

    def _drop_far_end(self, name: str, link_name: str) -> None:
        for far, holds in list(self.node.items()):
            for link in list(holds.links.values()):
                if link.peer == (name, link_name):
                    self._drop(far, link.name)

    def _drop(self, name: str, link_name: str) -> None:
        here = self.node[name]
        links = {
            each.name: replace(each, master="", port=None) if each.master == link_name else each
            for each in here.links.values()
            if each.name != link_name
        }
        ports = {each for each in links if links[each].master}
        self.node[name] = replace(
            here,
            links=links,
            addresses=frozenset(each for each in here.addresses if each.link != link_name),
            routes=frozenset(each for each in here.routes if each.link != link_name),
            bridge_fdb=frozenset(each for each in here.bridge_fdb if each[0] in ports),
            vxlan_fdb={key: value for key, value in here.vxlan_fdb.items() if key[0] != link_name},
            neighbours={key: value for key, value in here.neighbours.items() if key[0] != link_name},
            nft_states={key: view for key, view in here.nft_states.items() if key not in names.LINK_TABLES},
            sysctls={key: value for key, value in here.sysctls.items() if f"/{link_name}/" not in key},
        )

    def _inside(self, here: Netns, step: NetworkOperation) -> Netns:
        match step:
            case ops.SetSysctl(_, path, value) | ops.SetLinkSysctl(_, path, value):
                if isinstance(step, ops.SetLinkSysctl):
                    assert path.split("/")[3] in here.links
                return replace(here, sysctls={**here.sysctls, path: value})
            case ops.SetLateSysctl(_, path, value):
                assert here.nft_states, "no table needs conntrack yet"
                return replace(here, sysctls={**here.sysctls, path: value})
            case ops.SetLink(_, link):
                now = here.links[link.name]
                assert not link.master or link.master in here.links
                kept = now.port if now.master == link.master else (KERNEL_PORT if link.master else None)
                changed = replace(
                    now,
                    up=link.up,
                    master=link.master,
                    port=kept,
                    mtu=link.mtu or now.mtu,
                    mac=link.mac or now.mac,
                )
                moved = now.master != link.master
                statics = frozenset(each for each in here.bridge_fdb if not (moved and each[0] == link.name))
                # setting a MAC address flushes the neighbours, even if the address is the same
                known = {
                    ip: mac for ip, mac in here.neighbours.items() if not (link.mac and ip[0] == link.name)
                }
                links = {**here.links, link.name: changed}
                return replace(here, links=links, bridge_fdb=statics, neighbours=known)
            case ops.SetBridgePort(_, name, port):
                assert here.links[name].master
                return replace(here, links={**here.links, name: replace(here.links[name], port=port)})
            case ops.AddAddress(_, address):
                assert address.link in here.links
                return replace(here, addresses=here.addresses | {address})
            case ops.RemoveAddress(_, address):
                routes = frozenset(each for each in here.routes if each.link != address.link)
                return replace(here, addresses=here.addresses - {address}, routes=routes)
            case ops.AddRoute(_, route):
                assert here.links[route.link].up
                replaced = [each for each in sorted(here.routes) if each.replace_key == route.replace_key][:1]
                return replace(here, routes=here.routes - set(replaced) | {route})
            case ops.RemoveRoute(_, route):
                return replace(here, routes=here.routes - {route})
            case ops.AddRoutingRule(_, policy):
                assert policy not in here.routing_rules
                return replace(here, routing_rules=here.routing_rules | {policy})
            case ops.RemoveRoutingRule(_, policy):
                return replace(here, routing_rules=here.routing_rules - {policy})
            case _:
                return self._entry(here, step)

    def _entry(self, here: Netns, step: NetworkOperation) -> Netns:
        match step:
            case ops.AddBridgeFdbEntry(_, link, mac):
                assert here.links[link].master
                return replace(here, bridge_fdb=here.bridge_fdb | {(link, mac)})
            case ops.RemoveBridgeFdbEntry(_, link, mac):
                return replace(here, bridge_fdb=here.bridge_fdb - {(link, mac)})
            case ops.SetVxlanFdbEntry(_, link, mac, vtep):
                vxlan = here.links[link].vxlan
                assert vxlan is not None
                assert ip_address(vtep).version == ip_address(vxlan.local).version
                return replace(here, vxlan_fdb={**here.vxlan_fdb, (link, mac): vtep})
            case ops.RemoveVxlanFdbEntry(_, link, mac):
                kept = {key: value for key, value in here.vxlan_fdb.items() if key != (link, mac)}
                return replace(here, vxlan_fdb=kept)
            case ops.SetNeighbour(_, link, ip, mac):
                assert link in here.links
                return replace(here, neighbours={**here.neighbours, (link, ip): mac})
            case ops.RemoveNeighbour(_, link, ip):
                kept = {key: value for key, value in here.neighbours.items() if key != (link, ip)}
                return replace(here, neighbours=kept)
            case ops.ReplaceTable(_, table):
                return replace(here, nft_states={**here.nft_states, table.name: table.state()})
            case ops.EditTable():
                return replace(
                    here, nft_states={**here.nft_states, step.table.name: self._edited(here, step)}
                )
            case ops.RemoveTable(_, name):
                left = {key: value for key, value in here.nft_states.items() if key != name}
                return replace(here, nft_states=left)
        raise AssertionError(step)

    def _edited(self, here: Netns, step: ops.EditTable) -> NftTableState:
        now = here.nft_states[step.table.name]
        chains = {**now.chains, **{chain.name: chain.digest for chain in step.put}}
        maps = {name: dict(elements) for name, elements in now.maps.items()}
        for name, keys in step.unset.items():
            for key in keys:
                del maps[name][key]
        for name, elements in step.set.items():
            for key, chain in elements.items():
                assert key not in maps[name]
                assert not chain or chain in chains
                maps[name][key] = chain
        for chain in step.drop:
            assert not any(chain in elements.values() for elements in maps.values()), "still jumped to"
            del chains[chain]
        return NftTableState(chains, maps)

    def read(self) -> dict[str, Netns]:
        """What can be read back: a veth's other end cannot."""
        return {
            name: replace(holds, links={key: replace(link, peer=None) for key, link in holds.links.items()})
            for name, holds in self.node.items()
        }


def settled(node: dict[str, Netns], like: dict[str, Netns]) -> dict[str, Netns]:
    """`node` without what the desired state `like` leaves open, and without what cannot be read back."""
    result = {}
    for name, holds in node.items():
        links = {}
        for key, link in holds.links.items():
            wanted = like[name].links.get(key, link) if name in like else link
            port = link.port if wanted.port is not None else None
            loose = replace(link, peer=None, port=port, mtu=link.mtu if wanted.mtu else 0)
            links[key] = replace(loose, mac=link.mac if wanted.mac else "")
        needed = like[name].sysctls.keys() if name in like else set()
        sysctls = {key: value for key, value in holds.sysctls.items() if key in needed}
        result[name] = replace(holds, links=links, nft_tables={}, sysctls=sysctls)
    return result


@st.composite
def damage(draw: st.DrawFn) -> list[int]:
    return draw(st.lists(st.integers(0, 1000), max_size=8))


def tamper(kernel: Kernel, picks: list[int]) -> None:
    """Simulate other programs: remove or change links, add entries, damage tables, unbind namespaces."""
    for pick in picks:
        spaces = sorted(kernel.node)
        name = spaces[pick % len(spaces)]
        here = kernel.node[name]
        links = sorted(link for link in here.links if link != "lo")
        match pick % 6:
            case 0 if links:
                kernel.step(ops.RemoveLink(name, links[pick % len(links)]))
            case 1 if links:
                first = links[pick % len(links)]
                changed = replace(here.links[first], up=False, mtu=1280)
                kernel.node[name] = replace(here, links={**here.links, first: changed})
            case 2 if links:
                first = links[pick // 6 % len(links)]
                extra = here.addresses | {Address(first, "10.99.0.1/24")}
                strange = [Route("0.0.0.0/0", f"10.99.0.{9 - n}", first) for n in range(pick % 3 + 1)]
                beside = [replace(each, metric=50) for each in here.routes][: pick % 2]
                routes = here.routes.union(strange, beside)
                kernel.node[name] = replace(here, addresses=extra, routes=routes)
            case 3 if name != NODE:
                chains = (
                    {**here.nft_states[names.VIP_TABLE].chains} if names.VIP_TABLE in here.nft_states else {}
                )
                broken = NftTableState(
                    {**chains, "vip-10.2.0.251": "", "elsewhere": ""},
                    {"services": {"10.2.0.251": "vip-10.2.0.251", "10.2.0.252": "elsewhere"}},
                )
                kernel.node[name] = replace(here, nft_states={**here.nft_states, names.VIP_TABLE: broken})
            case 4 if name != NODE:
                kernel.step(ops.RemoveNetns(name))
                kernel.broken.add(name)
            case _:
                kernel.node[f"stray{pick}"] = NEW_NETNS
