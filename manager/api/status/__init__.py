"""The status of the cluster's managers, and what to do if something is wrong. Any manager answers, even without quorum.

People ask for this when nothing else works. So it needs no majority and no linearizable read. A manager says what it
knows itself, and asks the leader how the others are. If no leader answers, it asks each of the others whom it follows.
All waits are short.

* `cluster_facts`: which managers there are and whether they answer, from the Raft members, the nodes and what the leader
  knows of its peers.
* `current_problems`: has `covey.problems` judge these facts and the store, and reads only the services that changed.
* `advice`: the notes, which are no problems.
* `status_server`: serves `GetClusterStatus`.
* `log_room`: keeps room for the log on full disks.
"""

from .status_server import StatusServer

__all__ = ["StatusServer"]
