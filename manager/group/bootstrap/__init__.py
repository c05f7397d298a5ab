"""How a manager starts: in a new cluster, with the log it has, by joining others, or alone after a majority was lost.

`start_mode(config, has_log)` finds out which, from what is on disk:

* `StartNewCluster`: `bootstrap.msgpack` is there. The manager starts a group of one and writes the initial content
  into the store (a new cluster's, or all of a backup), then removes the file.
* `ForceNewCluster`: `recovery.msgpack` is there. The manager makes itself the only member of its Raft group, begins a
  new epoch, makes workers of the other managers' nodes, then removes the file.
* `Restart`: there is a log. The manager takes part again, at the address it has now.
* `Join`: there is nothing. The manager serves, asks the others to let it join, and follows.

The files:

* `start_mode`: the modes, and which one it is.
* `content`, `epoch`: pure. What a restored or forced new cluster holds; which of two clusters is the newer one.
* `initial_content`: writes that into the store.
* `join_client`: asks other managers to let this one join, and tells them its address.
* `epoch_check`: stops a manager if the cluster has gone on without it.
* `archive_state`: puts away the state of a member that was removed.

Three rules: every step can be interrupted and done again; the epoch rises once per recovery; nothing is planned
before the content is complete.
"""

from .start_mode import ForceNewCluster, Join, Restart, StartMode, StartNewCluster, start_mode

__all__ = ["ForceNewCluster", "Join", "Restart", "StartMode", "StartNewCluster", "start_mode"]
