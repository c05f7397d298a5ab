"""What a service says about the nodes for its tasks. The decisions are made by `manager.scheduler`.

* `constraint`: constraints, such as `node.labels.disk == ssd`.
* `placement_rules`: the rules of `--place`.
* `generic`: countable resources of a node.
* `sidecars`: tasks that run in the network of another task.
* `rebalancing`: which tasks may move.
"""
