"""coveyd, the daemon on every host. It makes the host a node, and supervises the node's processes.

There are three processes, each with its own Python interpreter: the agent, the DNS server and, on managers, the
manager. So long planning blocks no container, and a restart of the agent blocks no DNS query. Their configuration
is one file, `RUN/node.json`. If Docker's clients have a socket, there is also the gateway, with or without a cluster;
its configuration is `RUN/host.json`.

* `settings`: the configuration file and the flags, checked.
* `addresses`, `new_cluster`: check the options of `covey init`, and create the initial state of a cluster or restore it
  from a backup.
* `host_addresses`: which addresses a node has, and which of them it follows. `moves` changes them, and the node's name.
* `membership`: what the host stores about its cluster, in addition to its identity (`covey.identity`).
* `supervisor`: the state machine that decides when processes are started, stopped and restarted. `processes` runs
  it.
* `readiness`: `coveyd --wait`, with which the package waits for the processes after a restart.
* `late_disks`: waits at the start until the disks with coveyd's files are mounted.
* `orphans`: finds and stops processes that a killed coveyd left behind, before new ones start.
* `daemon`: init, join, leave and certificate renewal, one at a time. `daemon_server` serves them on the local
  socket.
* `manager_operations`: what concerns managers: role changes, leaving, forcing a new cluster and
  restoring a backup, following a rotation of the root certificate.
* `rejoin`: `covey join` on a node that cannot reach its managers any more.
* `data_path`: whether the host can protect the traffic between nodes, as its cluster demands.
* `autolock`: which files are encrypted, and with what. `lock_operations`: unlocking, and following the cluster's key.
* `store_operations`: changes the endpoints and credentials of etcd.
* `manager_client` calls other managers, `local_manager` the one on this host.

Rules:

* `certificate.pem` is written last and removed first: a host is a member if and only if it exists. Every other
  step can be interrupted and repeated. An interrupted join continues with the same key, and so with the same node
  id. An interrupted leave (`STATE/leaving`) is completed at the next start.
* The role in the certificate decides which processes run. A promoted node fetches its new certificate first, and
  then starts the manager. A demoted one stops it and removes the manager's data, at the next start if necessary.
* Locks on the run and the state directory (flock) prevent a second coveyd from using them.
* SIGTERM stops the processes, but not the containers, nor the DNS server while there are any. The next coveyd
  starts a new DNS server, which takes over from the old one (`agent.dns.io.predecessor`). Only `leave` and
  `--stop-tasks` stop containers.
* Modules of `manager` are imported by the functions that use them, since a worker needs none.
* All processes write to the stderr of coveyd, and each line names its process (`covey.io.logs`). There is no pipe
  that could break when coveyd dies.
"""
