"""The predefined networks, which every node has. They are not stored, and their id is their name.

* `bridge`: the default for tasks without any other network. It connects them to the outside through the node.
* `host`: the network of the node itself; the task uses the ports of the node.
* `none`: only loopback.

They are not overlay networks: tasks have no endpoint there, and the service name does not work.
"""

from collections.abc import Iterable

from covey.model.objects import Network
from covey.model.specs import NetworkAttachmentSpec, NetworkSpec

BRIDGE, HOST, NONE = "bridge", "host", "none"
NAMES = (BRIDGE, HOST, NONE)

NETWORKS = tuple(Network(id=name, spec=NetworkSpec(name=name, driver=name)) for name in NAMES)
"""As they are shown; they are in no store."""


def find(text: str) -> Network | None:
    """Return the predefined network with a name, if there is one."""
    return next((network for network in NETWORKS if network.id == text.casefold()), None)


def kind_of(attachments: Iterable[NetworkAttachmentSpec]) -> str:
    """Return the kind of the predefined network that a task uses, or "" if it uses others or none."""
    return next((each.target for each in attachments if each.target in NAMES), "")
