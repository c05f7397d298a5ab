"""The control API's requests about the locations of volumes.

Agents manage the volumes themselves: creating, removing, backing up and restoring are calls to nodes
(`manager.api.node_calls`). This package reads and changes which copy a slot uses (`manager.volumes`).

* `move_plan`: which volumes move together and where, or why they cannot. `moves`: the steps of a move.
* `switch_plan`: the moves to standbys after a loss. `switch_records` stores them, and `switch_planner` takes their steps.
* `other_copy`: sending slots to another copy. `empty_start`: letting them start without their data.
* `rewinds`: what older data means for the dependents of a service.
* `users`: the slots and tasks that depend on a copy, and whether another node could run them.
"""
