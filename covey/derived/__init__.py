"""Where the data of volumes is, and how to get it back: what follows from the stored claims, copies and backups.

The functions are pure. Managers, the gateway and commands share them. Other subjects are in `covey.model`.

* `copy_state`: the state of a copy of a volume, which decides whether tasks use it, and the table of transitions.
* `bindings`: which volumes a service has; `related`: the lookups for that.
* `wanted_volumes`: which files a task gets; `waits`: why it waits for them, and for how long.
* `known_copies`: all copies of a volume's data, on nodes and in backups, the best first.
* `copy_advice`: how to get data back, from that list.
* `lost_data`: the slots that have data on a lost node, and its backups.
* `recovery_plan`: the steps of `covey node recover`, as the leader plans them.
* `database_servers`: whether a task is a database server, and on which files; `server_programs`: those that are known.
* `split_volumes`: databases and shared files that have separate copies on several nodes.
* `replica_copies`: the separate copies that replicas have written, also those that scaling down has left.
* `database_volumes`: a server's data directory, and which of its anonymous volumes needs a name.
* `stack_volumes`: the volumes that a deploy cannot mount.
* `copied_folder`: how the source of `covey volume copy-folder` is written.
"""
