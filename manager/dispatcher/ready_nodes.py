"""The nodes that are ready according to the store, so that nothing has to read all nodes to find them."""

from covey.model.networks.addressing import is_ipv6
from covey.model.objects import Node
from covey.model.states import NodeState
from manager.store.view import View


class ReadyNodes:
    """`ids` are those of all ready nodes. `view` is the store's; it is only read."""

    def __init__(self, view: View) -> None:
        self._view = view
        self.ids = set[str]()
        self._by_ipv6 = {False: set[str](), True: set[str]()}  # by the family of their data addresses
        for node in view.all(Node):
            self.changed(node.id)

    def changed(self, node_id: str) -> None:
        """Read a node again."""
        for ids in (self.ids, *self._by_ipv6.values()):
            ids.discard(node_id)
        node = self._view.get(Node, node_id)
        if node is not None and node.status.state is NodeState.READY:
            self.ids.add(node_id)
            if address := node.description.data_address:
                self._by_ipv6[is_ipv6(address)].add(node_id)

    def family_mismatch(self, node_id: str, data_address: str) -> str:
        """Say what is wrong if no other node that is up has a data address of the same IP version; "" if one has.

        Such a node would look fine, but overlay traffic could not reach it, and its services would fail now and then.
        """
        has_ipv6 = is_ipv6(data_address)
        alike, unlike = self._by_ipv6[has_ipv6], self._by_ipv6[not has_ipv6]
        has_alike, has_unlike = (any(each != node_id for each in ids) for ids in (alike, unlike))
        if not data_address or has_alike or not has_unlike:
            return ""
        own, others = ("IPv6", "IPv4") if has_ipv6 else ("IPv4", "IPv6")
        return (
            f"the node's data address {data_address} is {own}, but all other nodes use {others}, so overlay traffic "
            f"cannot reach it; give it an {others} address: covey node set-address --data-path-addr ADDRESS"
        )
