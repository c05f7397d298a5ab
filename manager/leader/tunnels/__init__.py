"""Decides when the tunnels of encrypted networks get new keys.

Each node makes its own keys; managers only say when. The store has a number for this, the *generation*, and the time
since when it is valid. The leader raises it once `ClusterSpec.tunnel_rotation_ns` has passed (`key_generation` decides,
`key_rotation` checks now and then and commits). The dispatcher adds the generation to the tables of encrypted networks,
with the public keys that nodes have reported. What nodes do then is in `agent.tunnels`.

Without a leader, keys are used longer. Nobody waits for a node that is down: it takes up the current generation when it
is back.
"""

from .key_rotation import rotate_keys as rotate_keys
