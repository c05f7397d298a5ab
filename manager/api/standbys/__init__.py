"""Carries out on the leader what `manager.standbys` plans ([ADR 71](../../../docs/adr/0071-standby-copies.md)).

* `passes`: the calls of one pass, and those that clean up. `node_link` makes them, and carries the streams.
* `chores`: decides which of these calls are due.
* `switches`: the passes and the promotion of a move to a standby.
* `standby_loop` runs all this, and `standby_server` answers the requests.
* `switch_server`: takes requests for switches after a loss, and runs `manager.control.volumes.switch_planner`.

Invariants:

* A standby's node has the truth about what it holds. It writes a standby's time to disk before a switch relies on it.
* The files of a standby go to the trash. They are deleted at once only if its successor has all their writes.
"""
