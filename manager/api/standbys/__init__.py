"""Keeps the standby copies of volumes, on the leader ([ADR 71](../../../docs/adr/0071-standby-copies.md)).

* `sets`: which volumes are snapshotted together, and why their sending may have to pause.
* `planner`: chooses the node of each set, and stores what has changed.
* `restarts`: stops the tasks of a volume once, so that it can become a subvolume.
* `progress`: what only this leader knows: the exact lags, the last errors, and when a pass is due.
* `passes`: the calls of one pass, and those that clean up. `node_link` makes them, and carries the streams.
* `chores`: decides which of these calls are due.
* `switches`: the passes and the promotion of a move to a standby.
* `standby_loop` runs all this, and `standby_server` answers the requests.

Invariants:

* The disk of a standby's node is the truth about what it has. No reported time is later than the one stored there.
* A standby keeps its node while its source cannot send, unless that node is removed.
* The files of a standby are never just deleted: they go to the trash.
"""
