"""Creates, inspects and removes networks, as people ask.

* `settings`: config-only networks, whose settings other networks copy.
* `changes` creates and removes networks in a draft, and checks what needs the store: overlaps, names and users.
* `network_status` says which version of a network's table each node has, and where its services' connections go.
* `network_server` serves the requests.

The networks that every node has (`bridge`, `host`, `none`) are not in the store; see `covey.model.networks.predefined`.
"""

from .changes import create_network as create_network
from .changes import finish_removal as finish_removal
from .changes import removal_blocker as removal_blocker
from .changes import removal_progress as removal_progress
from .changes import remove_network as remove_network
