"""Where the data of volumes is, and how to get it back: what follows from the stored volumes, bindings and copies.

The functions are pure. Managers, the gateway and commands share them. Other subjects are in `covey.model`.

* `bindings`: which volumes a service has; `related`: the lookups for that.
* `wanted_volumes`: which files a task gets; `waits`: why it waits for them, and for how long.
* `known_copies`: all copies of a volume's data, on nodes and in backups, the best first.
* `copy_advice`: how to get data back, from that list.
* `lost_data`: the slots that have data on a lost node, and its backups.
* `default_backups`: the services that the default schedule leaves out.
* `recovery_plan`: the steps of `covey node recover`, as the leader plans them.
* `database_servers`: whether a task is a database server, and on which files; `server_programs`: those that are known.
* `split_volumes`: databases and shared files that have separate copies on several nodes.
* `doubts`: what a person must decide after a restore of the cluster.
* `migration`: the volumes and bindings that the records of releases up to 0.8.0 stand for.
* `database_volumes`: a server's data directory, and which of its anonymous volumes needs a name.
* `stack_volumes`: the volumes that a deploy cannot mount.
* `copied_folder`: how the source of `covey volume copy-folder` is written.
"""
