"""Plans the standby copies of volumes ([ADR 71](../../docs/adr/0071-standby-copies.md)), which `manager.api` fills.

* `sets`: which volumes are snapshotted together, and why their sending may have to pause.
* `placement`: which nodes can keep the standby of a set.
* `planner`: gives each set such a node, and stores what has changed.
* `restarts`: stops the tasks of a volume once, so that it can become a subvolume.
* `progress`: what only this leader knows: the exact lags, the last errors, and when a pass is due.

Invariants:

* A standby keeps its node while its source cannot send, unless that node is removed.
* A complete standby that ends, or gets another node, becomes a `SpareCopy`. It stays until its successor is complete.
"""
