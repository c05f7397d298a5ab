"""The control API's requests that change the home of a volume, or which volume a name means.

Agents manage the directories: creating, removing, backing up and restoring are calls to nodes
(`manager.api.node_calls`). `manager.volumes` has the records.

* `move_plan`: which volumes move together and where, or why they cannot. `moves`: the steps of a move.
* `switch_plan`: the moves to standbys after a loss. `switch_records` stores them, and `switch_planner` takes their steps.
* `choices`: the rules of `covey volume use`. `empty_start`: letting slots start without their data.
* `rewinds`: what older data means for the dependents of a service.
* `users`: the slots and tasks that depend on a volume, and whether another node could run them.
"""
