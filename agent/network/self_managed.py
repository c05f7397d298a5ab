"""Namespaces in which a container may change the network itself, as VPN clients do. Pure.

Such a namespace is built once. From the container's start on, it counts as it was built, whatever is read back. So no
plan removes what the container has made, or puts back what it has removed, and no audit reports either. Plans still
carry out what people ask for later, such as `network connect`, and still keep our own firewall tables.

An interface that is added later, also when the parent of a macvlan network returns, gets its routes. `network connect`
adds no default route if the container has removed or replaced the original one.
"""

from collections.abc import Mapping
from dataclasses import replace

from .state import MAIN_TABLE, Namespaces, Netns, Route


def as_built(have: Namespaces, want: Namespaces, built: Mapping[str, Netns]) -> Namespaces:
    """Return what was read back, without the changes that containers have made to the `built` namespaces."""
    seen = dict(have)
    for name in built.keys() & have.keys():
        routes = built[name].routes
        if (
            not (ours := _default_routes(built[name])) <= have[name].routes
        ):  # then no new network brings one, either
            routes = (routes - ours) | _default_routes(want[name])
        seen[name] = replace(built[name], routes=routes, nft_states=have[name].nft_states, nft_tables={})
        for outside, port in filter(None, (link.peer for link in built[name].links.values())):
            is_gone = outside in have and port not in have[outside].links
            # The other end of a pair disappears with the one that a container has deleted.
            if is_gone and outside in want and port in want[outside].links:
                seen[outside] = replace(
                    seen[outside],
                    links={**seen[outside].links, port: want[outside].links[port]},
                    bridge_fdb=seen[outside].bridge_fdb
                    | {e for e in want[outside].bridge_fdb if e[0] == port},
                )
    return seen


def _default_routes(netns: Netns) -> frozenset[Route]:
    return frozenset(each for each in netns.routes if each.table == MAIN_TABLE and each.cidr.endswith("/0"))
