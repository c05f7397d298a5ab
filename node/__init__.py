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

Files on a host, in more detail than docs/reference/interfaces.md has them, and what happens if they are lost:

* `/usr/lib/covey/package/`: the Python environment of the Debian package; nothing runs from it. If lost: `apt install
  --reinstall ./covey_*.deb`.
* `/usr/lib/covey/installed.*/`, `current`: hard links to the package's files. The programs run from here, so an upgrade
  does not change the files of a running process. Each installation deletes the folders that no process uses. If lost:
  reinstall the package.
* `STATE/identity/lock`: only with autolock: the host key, wrapped by the unlock key. The host key encrypts `key.pem`,
  and the manager's `key`, `store.msgpack` and `bootstrap.msgpack`. If lost: these four files cannot be read.
* `STATE/interfaces.json`: the network interfaces that the node watches for a change of its address. If lost: the node
  does not follow a change of its address until `covey node set-address`.
* `STATE/manager/key`: the key that encrypts the log and snapshots; never leaves the host. If lost: the log and the
  snapshots cannot be read.
* `STATE/manager/log.db`: the manager's log (sqlite), encrypted; with a `-wal` file. If lost: with other managers: join
  again, and it is copied from them. Otherwise the cluster is lost.
* `STATE/manager/log-created`: keeps a manager from starting if its `log.db` is empty or missing. If lost: created
  again.
* `STATE/manager/snapshots/`: the last two snapshots of the state, encrypted. If lost: the same as for `log.db`, once
  the log's older entries have been deleted.
* `STATE/manager/position.msgpack`: only if the state is in etcd: how far this manager has read the log. If lost: it is
  written again; until then, `covey cluster set-store` may accept an older copy of etcd.
* `STATE/manager/bootstrap.msgpack`, `recovery.msgpack`: the request of `init`, `restore` or `init --force-new-cluster`,
  until the log has it. If lost: run that command again.
* `STATE/manager.removed/`: the files of a manager that was removed from the cluster; only the latest. If lost: nothing.
* `STATE/upgrade.backup`: on managers, the backup from before the last upgrade; `upgrade.backup.for` has the version of
  that upgrade. If lost: that backup cannot be restored.
* `STATE/agent/tasks.db`: assignments, latest statuses, network tables; no registry credentials, and no data of secrets.
  It has a checksum: if it is damaged, the agent does not start until it is moved away, and containers keep running
  until then. If lost: the node's tasks count as lost, and are replaced.
* `STATE/agent/image-uses.json`: when a task last used each image, for their removal. If lost: all images count as used
  now.
* `STATE/agent/usage.db`, `usage.db-wal`: the node's usage history, at most 50 MB. If lost: the history begins again.
* `STATE/agent/volumes/`, `stamps/`: records by which the node notices that a volume has vanished, or has gone back in
  time. If lost: written again.
* `STATE/agent/tunnels.json`: private keys for encrypted networks, while a task is on one. If lost: new keys are
  created.
* `STATE/blobs/`: the layers and manifests of the cluster's images that this node keeps, by digest; in `partial/`, those
  that are arriving. If lost: they are copied again, if another node has them.
* `STATE/builds/`: the files of builds by Docker's clients: `cache/`, `lock`, and `work/` while a build runs. If lost:
  the next build runs every step again.
* `STATE/kept/ID/`: what a single container keeps until it is removed: its writable layer `upper`, the `logs` of its
  ended runs, and `kept.json`. If lost: its next start has only its image's files, and its volumes.
* `STATE/leftovers/`, `STATE/builds/leftovers/`: immutable files (`chattr +i`) of removed containers and builds, which
  Covey tries to delete again later. If lost: nothing.
* `STATE/trash/NUMBER/`: an entry of the trash: `note.json`, and the files in `files/`, `volume/data/` or
  `container/upper/`. `pinned` and `unpinned` record its pin. A part of `STATE` that is another mount has its own
  `.trash/`. If lost: that removal cannot be undone.
* `STATE/containers/TASK/`: one container's specification, writable layer (`upper`), the image's layers (`lower.json`),
  log and exit code. If lost: that task is lost.
* `STATE/volumes/NAME/volume.json`: the id, generation, stamp, labels and options of a volume, and what has happened to
  its files. If lost: the volume has no labels and no options, and counts as replaced until you accept its files.
* `STATE/volumes/NAME/data-id.json`: identifies the data of a volume that has a standby. If lost: the standby is copied
  again, and the old one goes to the trash.
* `STATE/volumes/.standby/`: read-only Btrfs snapshots as `NAME/ID/data`, and in `.committed.json` which of them are
  standbys. Only `btrfs subvolume delete` removes one. If lost: the standbys are copied again.
* the rest of `STATE/volumes/NAME/`: the agent's notes, such as which files came from an image, and whether `data/` is
  yet to be created. If lost: an image's files count as data, the trash keeps restored files longer, and a volume
  without `data/` counts as vanished.
* `STATE/volumes/NAME/restore/`: the new and the old files during a restore. After a crash, the agent completes or
  undoes it. If lost: files of the volume may be lost.
* `RUN/covey.sock`, `manager.sock`, `agent.sock`: the sockets of coveyd, the manager and the agent. `COVEY_HOST` points
  to the first. If lost: created at the start.
* `RUN/logs/PROCESS.log`: the recent log lines of each process, at most 512 KiB including one rotated file, for reports.
  If lost: written again.
* `RUN/netns/`: network namespaces: one per task, and one `net-ID` per overlay network. If lost: created again.
* `/run/wireguard/covey_t*.sock`: control sockets of wireguard-go, where the kernel has no WireGuard. If lost: its
  process ends, and is started again.
* `/run/systemd/system/covey-disk@.target`: makes systemd stop coveyd before it unmounts a disk. If lost: written when
  the agent starts.
* `/run/covey-userns/`: a directory for each container in a user namespace, with its mounts while it is created. If
  lost: commands and health checks fail until that task is replaced.
* `RUN/volumes/`: volumes with options (NFS, CIFS, tmpfs, bind), mounted while containers use them. If lost: mounted
  again for new containers.
* `RUN/files/TASK/`: secrets and configs of one container, in memory, until it ends. If lost: that task is replaced.
* the rest of `RUN`: internal sockets, and temporary data of Covey's processes, HAProxy and the container runtime. If
  lost: created at the start.
* `STATE/volumes/NAME/stamp`: the stamp that releases up to 0.8.0 kept. It is not needed once the volume has an id.

A manager's log and snapshots are encrypted and authenticated, except for indexes, terms, sizes, and the managers' ids
and addresses. Files that do not belong together are refused at the start.
"""
