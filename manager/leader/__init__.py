"""The leader plans: all decisions about services and tasks are made and committed here.

The `Leader` passes every commit on to the planners. A few milliseconds later they plan one after the other on
one draft of the store: orchestrator, allocator, scheduler. So a new service's tasks are created, get their addresses
and get their nodes in one transaction. One transaction is in flight at a time. If it is refused, because something
that it wrote has changed meanwhile, the planners observe what the store has and plan again.

    await lead(store, rng)        # until cancelled, or the store stops

A pass costs what has changed, not what there is: each planner marks what must be looked at when it observes a change. A
pass writes a limited number of objects, and the next pass continues.

* `leader`: when a pass is due, and what becomes of its transaction.
* `planning_loop`: feeds the leader with commits and the time, and commits its plans.
* `tunnels`: says when the tunnels of encrypted networks get new keys.
* `planning_stats`: counts what happens, for metrics.
* `invariants`: what is true in every state of the store. Tests check it after every step, audits on request.

Heartbeats of managers and agents never wait for a long pass: other work runs after each slow planner.
With many tasks the planners run in another thread, and the store applies nothing meanwhile (`planning_loop`).

What always holds:

* Nothing here outlives a term as leader. A new leader observes the whole store once, and continues from there.
* Planners may be called at any moment, any number of times. Planning again what is planned changes nothing.
* After a refusal a pass writes half as much, so that a large plan succeeds in the end though the cluster is busy.
"""
