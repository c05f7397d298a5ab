"""Where the managers' log is kept: by the managers themselves (Raft), or in an etcd cluster.

`open_backend` opens the one this manager is set up for. Both implement `LogBackend`: the log for the store, and
answers to what depends on where the log is kept: who the managers are, how this one joins them, and how current its
state is.

* `raft_backend`: managers replicate the log with Raft. A new one asks to join; the members' addresses are the
  managers'. `lost_leader` finds out whether the host of the leader before is gone.
* `etcd_backend`: etcd replicates the log. There is nothing to join: managers are the nodes with that role.
  `access_follower` applies other endpoints; `refusing_socket` says why etcd cannot be opened.

Nothing is decided here: `manager.group.bootstrap` says how a manager starts, `manager.group.roles` who is a member.
"""

from .backend import LogBackend as LogBackend
from .backend import open_backend as open_backend
