"""The orchestrator decides which tasks a service should have, and in which order they come and go.

What to know first:

* A *slot* is room for one task of a service. A replicated service has numbered slots, one for each replica. A global
  service has one slot for each node. A restart, a move to another node and an update all do the same thing: they make a
  new task in the same slot.
* The orchestrator *reconciles* each service that a change affects: it compares its slots with its tasks, and writes the
  difference into a draft of the store, as new tasks and higher desired states. Agents carry it out.
* A task *serves* if clients can count on it (`covey.model.services.serving`). `hand_over` decides by that when an old
  task may stop for a new one.
* It never waits, reads a clock or draws its own random numbers. The leader (`manager.leader`) is the only caller:

      orchestrator = Orchestrator(store, rng)
      orchestrator.observe(changes)                             # of every commit: marks services as dirty
      orchestrator.plan(draft, now_ms, now_ns, objects_max)     # reconciles them, into the draft
      orchestrator.wake_at_ms                                   # when to plan again if nothing happens before

The words that its files use:

| word | meaning | file |
|---|---|---|
| live | of a task: it runs, or is meant to | `slots` |
| stale | of a task: it has another *restart generation* or round, so a rollout replaces it | `service_context` |
| current, stable revision | what was last asked for; how the service works | `covey.model.updates.stable_revision` |
| trial | canaries of the current revision run beside the stable tasks, until a promotion or a rollback | `trials` |
| abandoned revision | one that was replaced while it was held or failing; rollbacks skip it | `abandoned` |
| hold | a deploy keeps a service's new revision back, until the services that it depends on have theirs | `holds` |
| awaited | the services that must be up before its tasks start, after its creation or an outage | `start_order` |
| leaving | of a task: it runs only until another takes over, as its node is drained or unreachable | `drain` |
| silent | of a task: its node is down, so nobody knows whether it runs | `silent_nodes` |
| lingering | of a task: it is to stop, but serves until proxies have noticed | `lingering` |
| binding | the record of which volume a name means for a slot | `manager.volumes` |

| this happens | these services are reconciled |
|---|---|
| a service is created, changed, stopped or removed | this one |
| a task ends, or is deleted | its service |
| a task changes in any way | its service, if it is in a rollout or leaves a drained node |
| a service changes, or one of its tasks does | those that wait for it |
| a node joins, changes or goes | the services with tasks on it, and global ones, unless `_reconcile_node` is enough |
| a volume, a binding or a copy changes | those that mount it or wait for it (`data_watch`) |
| a timer expires: a restart's delay, a deadline | the service that set it |

What is done for one service, in this order (`Orchestrator._reconcile`). Each step sees what those before it did:

| step | what it decides | file |
|---|---|---|
| 1 | whether its tasks may start, or wait for other services | `start_order`, `dependency_graph`, `outage` |
| | whether a deployed revision may start, or waits for its dependencies in that deploy | `holds` |
| 2 | which tasks have the wrong volume, and whether slots wait for their data | `data_wait` |
| | whether a move of a volume is called off, once for all services | `manager.volumes.moves` |
| | what becomes of tasks on nodes that are down, and of their fixed addresses | `silent_nodes`, `silent_addresses` |
| | which tasks must leave their node: it is lost, or they do not fit there any more | `eviction` |
| | that a sidecar which ended with its owner has not failed; when an owner moves for a sidecar | `sidecars` |
| | when a task that `rebalancer` moves to a better node hands over | `task_moves` |
| 3 | how many slots there should be | `wanted_slots` (of a job: `jobs`, `schedules`) |
| | when the run of a job has failed though its tasks have not | `time_limits`, `stalled_runs` |
| | that a one-off task gets no other task, and when it has ended | `one_offs` |
| 4 | whether a task that ended is restarted, and after which delay | `restart`, `backoff` |
| 5 | which canaries run, and when they are promoted | `canaries` |
| | which old tasks are replaced by new ones | `rollout` |
| | which new tasks have failed, and what happens then | `monitor`, `rollout_outcome`, `automatic_rollback` |
| | whether a rollback would take data away; which protections it keeps | `rollback_data`, `protections` |
| 6 | which tasks on drained nodes are replaced, and when they stop | `drain` |
| 7 | when a task that is prepared may start | `restart` |
| 8 | which old tasks and revisions are deleted | `reaper` |
| 9 | which of the tasks that were told to stop serve a while longer | `lingering` |

A rollout, step by step: a new task is made beside the old one in as many slots as the parallelism allows; the old one is
stopped once the new one is ready; then the next slots follow. `rollout` has the details.
| 10 | when its dependents are restarted, after its data has gone back in time | `dependents` |

What they all share: `slots` (the tasks of a slot), `service_context` (one service during a pass), `plan_context` (the
pass: draft, time, how much may still be written), `trackers` (timers and failures, which are not in the store).
`revisions` has the rules for versions of a service's spec. `deletion` removes services and networks.

What always holds:

* A desired state only rises: READY, RUNNING (of a job: COMPLETE), SHUTDOWN, REMOVE. A task never comes back.
* At most one task of a slot is meant to run, except during an update, a drain or a move that starts the new task first.
* A replacement is written with desired state READY, so that its image is there in time. It becomes RUNNING once its delay
  is over and the tasks before it have stopped, or have exceeded their stop timeout.
* While a rollout is paused, its revision gets no further slot, as long as another one is left (`has_failed`).
* All lasting state is in the store. A new leader starts without trackers, restarts the timers, and continues.

Where new things go: another kind of slot is a file next to `jobs`, and a line in
`Orchestrator._reconcile`. Another reason to leave a node (priorities) goes next to `eviction`.

The progress of a job is derived from its tasks, so nothing needs repair after a crash. Counters, as in Docker Swarm,
would be smaller, but a second source of truth; without slots, the late success of a lost task would count twice. The
price is that completed tasks stay until the job is removed or run again: 100,000 of them take 100 MB.

Dependents are not restarted by a forced update: its revision would become the target of the next rollback, and start
canaries. Nor does the command restart them, because another one may start the service days later. Restarting the whole
stack would interrupt services that never talk to the database.
"""
