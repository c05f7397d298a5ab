"""Keeps the standby copies of volumes (ADR 71).

What decides:

* `sets`: which volumes are snapshotted together, and why their sending may have to pause.
* `placement`: which nodes can keep the standby of a set.
* `planner`: gives each set such a node, and stores what has changed.
* `restarts`: stops the tasks of a volume once, so that it can become a subvolume.
* `progress`: what only this leader knows: the exact lags, the last errors, and when a pass is due.

What carries that out on the leader:

* `passes`: the calls of one pass, those that idle sets share, and those that clean up.
  `node_link` makes them, and carries the streams.
* `chores`: decides which of these calls are due.
* `switches`: the passes and the promotion of a move to a standby.
* `standby_loop` runs all this, and `standby_server` answers the requests.
* `switch_server`: takes requests for switches after a loss, and runs `manager.control.volumes.switch_planner`.

Invariants:

* A standby keeps its node while its source cannot send, unless that node is removed.
* A complete standby that ends, or gets another node, becomes a `SpareCopy`. It stays until its successor is complete.
* The standby of a removed service gets a last pass after its tasks have ended, unless no pass can be made.
* A standby's node has the truth about what it holds. It writes a standby's time to disk before a switch relies on it.
* A source sends no files with a lower stamp than its standby has. The managers store that stamp when passes stop.
* The files of a standby go to the trash. They are deleted at once only if its successor has all their writes.

The time of a standby may be too early, but never too late. While the snapshot stays the same, its node has the time in
memory, and writes it every ten minutes and at a clean stop. So if that node crashes and the leader changes too, the lag
can be overstated by ten minutes until the next snapshot. An idle set costs no log entry.

A set is *idle* while its passes find no change. All idle sets with the same two nodes and interval are confirmed by two
calls, because each call costs a connection. Those only say yes or no: after a no, or an error, the set gets a pass.
"""
