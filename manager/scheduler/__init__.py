"""The scheduler decides on which node each pending task runs and, if there is none, says why.

Tasks of one service and revision are alike, so they are placed as a group. Each filter says how many such tasks a node
could take; it is asked again only about nodes that have changed. The tasks are spread over the nodes that can take any,
so that every node ends up with as equal a number of the service's tasks as possible.

    scheduler = Scheduler(store)
    scheduler.observe(changes)                     # of every commit, and of what a draft holds before planning
    scheduler.plan(draft, now_ms, now_ns, objects_max, blocked)

| file | what it has |
|---|---|
| `scheduler` | which groups wait, when they are retried, and in which order; where tasks keep failing |
| `plan_writer` | what is written |
| `volume_placement` | tasks with volumes or folders: each goes to their home, or waits |
| `replica_waits` | replicas that wait for another one, which has the same files |
| `sidecars` | what an owner's sidecars ask of its node, and which task a sidecar joins |
| `filters` | which nodes are feasible for a task: one small class for each reason |
| `preferences` | which of those nodes are filled first: one small class for each reason |
| `placement` | filters, preferences and spreading together, with their results cached; also for rebalancing |
| `spread` | spreading tasks over nodes, and over values of labels |
| `task_group` | tasks that are alike, and what they ask for |
| `demand` | what a task needs of a node, and what it reserves there |
| `node_set` | what every node has, what of it is reserved, and which nodes have changed |
| `feasibility` | the filters on a view of the store, for `covey service why` and for rollouts |
| `pending_reason` | why a task is pending, as a sentence |

What always holds:

* A filter is a class and a line in `filters.FILTERS`. `prepare` reads what a group asks for, `capacity` says how many
  of its tasks a node can take, `explain` says why some nodes can take none, and what would help.
* Of the nodes that can take a task, the first tier of `preferences.PREFERENCES` comes first, then the spread over
  labels, then the fewest tasks of the service, then the fewest tasks in all. Of nodes that are still equal,
  the one where such a task failed last comes last.
* A task that stays pending has the reason in `status.err`. It is retried when something has become free or a node
  has changed, not otherwise.
* A global service's task already has its node, which is only checked.
* `node_set` is a cache of the store. Observing a change is idempotent.

Where new things go: devices are filters, with what they reserve in `demand` and
`node_set`. Priorities decide in which order `Scheduler.plan` takes the
groups; which tasks they may preempt is for `manager.orchestrator.eviction`. Rebalancing is the orchestrator's.

For a new filter: a node is reported under the first filter that excludes it, so permanent properties come before
temporary ones. `prepare` returns what a group requires, or None if the filter does not concern it; the answers of
`capacity` are kept for equal requirements until a node changes. If a filter reads a node's description, check that
`for_planners` in `covey/model/nodes/conditions.py` keeps that field. Release a reservation when its task ends;
`tests/properties/test_planner_convergence.py` finds those that are not. A rule that must hold whatever the planners do
belongs in `manager/leader/invariants.py`.
"""
