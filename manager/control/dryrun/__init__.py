"""Dry runs (`--plan`): what a change would do, found out by making it on a copy of the store.

    result = await DryRunner(copies, rng).run(write_change)

The change is written to private tables. The leader itself (`manager.leader.leader`) plans there, with all its
planners, and simulated agents do at once what they are told. The simulation has its own time, which jumps to the next
moment at which something is due. It ends when nothing is left to do. So a plan says exactly what the planners would
do.

* `simulation`: the copy, the leader, the agents and the clock.
* `plan_report`: the steps that people read, made from what was committed in the simulation.
* `node_plan`: the same for a change of a node, which concerns many services.
* `confirmations`: refuses a change whose plan is no longer the one that was confirmed.
* `dry_runner`: takes the copy, and runs the simulation in another thread, one at a time, while the manager goes on.

What always holds: nothing here can change the store, for a simulation has only copies. It is a forecast, and the report
says so: real agents fail and take time, and other changes may come first. It is limited in passes and in time, and the
report says if it was cut off.

A second implementation for display would soon differ from the planners, the first pass alone covers only a few slots,
and a client lacks what the managers know. The digest of a confirmed plan covers which services stop or change, their
revisions and the risks; not times, task ids or chosen nodes.
"""
