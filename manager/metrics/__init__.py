"""The manager's metrics: the state of the cluster, and how this manager works.

Every manager has those of the cluster's state, because each has the whole store; so they are still there when the leader
changes or dies. What only the leader does (planning, sessions of agents) the others count as 0.

* `cluster_metrics`: counts the objects of the store. A metric that Docker Swarm has, too, has Swarm's name.
* `manager_metrics`: Raft, the store, planning and sessions.
* `tracing`: the steps of tasks as OpenTelemetry spans.

`manager.metrics.manager_metrics.ManagerMetrics` puts them together; `covey.metrics` serves them.
"""
