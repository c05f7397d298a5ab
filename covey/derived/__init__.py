"""Facts that are computed from the stored objects. Managers, the gateway and commands share these functions.

The functions are pure, and are not part of the public API.

* `serving`: whether a task serves, which means that it is healthy and that requests reach it.
* `members`: how many replicas of a clustered service a drain leaves.
* `failed_task`: the task that shows best why a service fails.
* `limits_hit`: OOM kills, CPU throttling and forced stops of a task, in words.
* `container_limits`: CPU shares, CPU sets and swap of single containers.
* `slot_key`: which slot a task is in.
* `stable_revision`: the revision by which a service works during a trial of canaries.
* `copy_state`: the state of a copy of a volume, which decides whether tasks use it, and the table of transitions.
* `known_copies`: all copies of a volume's data, on nodes and in backups, the best first.
* `copy_advice`: how to get data back, from that list.
* `lost_data`: the slots that have data on a lost node, and its backups.
* `recovery_plan`: the steps of `covey node recover`, as the leader plans them.
* `known_warnings`: the harmless warnings of a stack's last deploy, which the next one leaves out.
* `releases`: which releases of a stack a rollback undoes.
* `paused_releases`: whether the advice for a paused update is the rollback of its stack.
* `database_servers`: whether a task is a database server, and on which files; `server_programs`: those that are known.
* `split_volumes`: databases and shared files that have separate copies on several nodes.
* `replica_copies`: the separate copies that replicas have written, also those that scaling down has left.
* `copied_folder`: how the source of `covey volume copy-folder` is written.
* `container_lifecycle`: the requests that each state of a single container allows.
* `objects_by_id`: lets these functions read objects from dictionaries instead of the store.
"""
