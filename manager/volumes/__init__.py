"""Tracks which node has the data of a slot. The scheduler, the orchestrator and the dispatcher use this package.

A *copy* is a named volume on one node. The store has a `VolumeLocation` for each, so the code also calls it a location.
Agents report the volumes that they have. When the scheduler assigns a task that writes to a volume, it adds a *claim* to
the copy on that node: the service's name and the slot's number.

A task *follows* a copy, and the copy *binds* the task, if the task has to run on the node of that copy.

* `service_volumes`: which copies of its volumes a task has to follow.
* `sharing`: which volumes all replicas of a service use on one node.
* `copies`: every change of a stored copy, checked against the table of states in `covey.derived.copy_state`.
* `claims`: how claims are made, moved and dropped.
* `removal_order`: which slots scaling down removes, for the orchestrator and the data check.
* `cluster_restore`: finds the data on nodes that a restored backup of the cluster does not know of.
* `awaited_backups`: the data that the services with backups wait for in a restored cluster.
* `unfinished_restores`: keeps tasks off the volumes of a restore that has replaced only some of them.
* `held_files`: the files that a slot has now, also in folders that it does not claim.
* `rejoined_hosts`: the copies of a host that has become a new node.
* `data_notes`: what users are told of a service whose tasks wait for their data, or went on without it.
* `advice_changes`: which waiting tasks need new advice after a change.
* `inventory`: updates the locations from an agent's report of its volumes.
* `lost_data`: which backups have the data that a slot has left on a lost node.
* `rewinds`: records that the data of a slot has gone back in time.
* `standby_records`: the standby of a copy, and what a move does to it.
* `spares`: the records of former standbys and of the trash, and which of them are pinned.
* `moves`: the leases of moves, and how one is called off. The rest is in `manager.control.volumes`.

A folder that a service of a Compose project writes to (`covey.model.volumes.claimed_folders`) is a location, too, with
its path as its name. No node reports it, nothing moves it, and lists of volumes leave it out.

Which copy a task must use, for each of its volumes:

| the task | has to go to |
|---|---|
| its slot has a claim | that node, unless a new constraint of the service excludes it |
| it is of a job, which has one claim to a copy for all of its slots | a copy that the job claims |
| the volume is *gathered* (`sharing`) | a claimed copy, by preference where the other services run |
| it writes, and another slot of its service claims a volume of this name | any node: each has a copy of its own |
| any other, also readers and one-off tasks, which have no claims | a claimed copy, else one that has data |

Invariants:

* A slot has at most one claim for a mount. If the slot has exactly one task, the claim is on that task's node.
* A copy that loses its last claim to another node is *superseded*. No task follows it, and no prune removes it.
  A task that had no claim to a copy never supersedes it. Nor does a reader, while other services mount the volume.
* A *lost* copy, whose files have vanished from its node, keeps its claims and still binds: its tasks wait on that node.
* Volumes on file servers and in memory bind no task. Neither do those of global services, whose slot is the node.

For what happens while the node with its data cannot take a task, see `manager.scheduler.data_placement` and
`manager.orchestrator.data_wait`.
"""
