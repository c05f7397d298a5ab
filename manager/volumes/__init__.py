"""Keeps the records of volumes and bindings (ADR 79), for the planners and the dispatcher.

A `Volume` is one directory of one node, its *home*. A `Binding` says which volume a name means.
`covey.model.volume_states` has the states of a volume, and `covey.derived.bindings` reads which a service has.

* `records`: every change of a volume or of what a binding names, checked against the table of states.
* `binder`: stores which volumes a task gets; `binding_upkeep`: keeps bindings in line with their service's spec.
* `homes`: asks the rules of `covey.derived` by the store's indexes; `removal_order`: which slots scaling down removes.
* `data_notes`: what users are told of a service that waits for its data, or went on without it.
* `reports`: what nodes say of their directories, and what becomes of these when a node is silent or removed.
* `doubts`: what the store no longer knows after it has gone back in time.
* `mounts`: which tasks of a node have which volumes.
* `rewinds`: records that the data of a slot has gone back in time.
* `spares`: the records of former standbys and of the trash, and which of them are pinned.
* `moves`, `restores`, `standby_records`: what the planners need of those; the rest is in the packages above.
* `upgrade`: what is refused while the cluster has hosts of the last release; `migration`: the steps that end that.

Invariants:

1. A binding names one volume, and a volume has one home. Of a node's volumes of one name, at most one is not old.
2. Only a move, a switch, a restore, `volume use` or a removal changes a binding or a home; a report never does. The
   scheduler only binds what is unbound, or gives a free binding an unwritten volume.
3. A task is assigned only to the home of all its volumes, and only while they are new or ready.
4. A node mounts, saves or sends only the id and generation that it was told, with no lower stamp.
5. When a volume becomes busy or goes back, or a binding is made or changed, tasks with the wrong volume are told to stop.
"""
