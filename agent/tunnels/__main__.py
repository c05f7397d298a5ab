"""`python -m agent.tunnels DIRECTORY NODE_ID ADDRESS` prints why this host cannot encrypt; nothing if it can.

coveyd runs it before a host joins a cluster that encrypts. DIRECTORY is for scratch namespaces.
"""

import sys
from pathlib import Path

from .io.underlay import mtu_of
from .io.wireguard_probe import find_wireguard

if __name__ == "__main__":
    directory, node_id, address = sys.argv[1:]
    sys.stdout.write(find_wireguard(Path(directory), node_id, mtu_of(address))[1])
