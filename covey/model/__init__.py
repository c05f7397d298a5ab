"""The data model: what people ask for, what exists, and what managers send to agents.

* Specs are what people ask for. Covey changes only the number of replicas of a service that scales itself.
* Objects are what managers store. Each one has an `id`, a `meta` with the store index of its last change, and a
  status, which is separate from its spec.

All types are frozen `msgspec.Struct`s; to change one, make a copy with `msgspec.structs.replace`. Field names
are the same as in the protobuf messages in `proto/covey/v1`, so that one generic codec (`covey.wire.codec`)
converts all of them.

Every version of a service's spec is a `Revision`, which is stored once. A task has only the ids of its service and
revision, and its slot or node.

Begin with the first row. The other modules are pure functions and small types that several programs share.

| subject | modules and packages |
|---|---|
| the types | `specs`, `objects`, `states`, `assignments`, `stored_objects`, `objects_by_id` |
| what calls on services take or return | `difference`, `stacks`, `one_offs` |
| what other calls take or return | `cluster_images`, `route_certificates`, `problem` |
| names, numbers and reasons | `names`, `quantity`, `address`, `reasons`, `released_texts` |
| services, jobs and their tasks | `services` |
| updates, canaries and releases | `updates` |
| placement | `placement` |
| containers | `containers` |
| templates and secrets | `templates` |
| logs | `logs` |
| images | `images` |
| networks | `networks`, `port_index` |
| routes, and who may connect | `routing` |
| nodes | `nodes`, `node_names` |
| the cluster | `cluster` |
| diagnosis | `diagnosis` |
| volumes | `volumes`, `volume_states`, `volume_marks`, `binding_owners`, `volume_moves`, `standbys`, `project_data` |
| the order of copies, and restores from them | `volume_history`, `service_restores` |
| tasks that wait for their data | `data_waits`, `data_reports` |
| backups | `backups`, `backup_schedules`, `backup_coverage`, `chosen_backups` |
| volumes of several tasks | `volume_sharing`, `database_files` |
| where files are kept, and what a change does to them | `storage`, `risks`, `rewinds` |

The code has these terms besides those of docs/explanation/concepts.md:

| term | meaning |
|---|---|
| version | of an object, the log index of its last change; of what agents are sent, (epoch, index) |
| member | a manager as part of the Raft group. It gets a new id each time it joins with an empty log |
| view, draft | a read-only picture of the store; a transaction being written, whose reads include its own writes |
| shell | a file that waits, reads a clock or does I/O for code that decides |
| session, assignment | an agent's stream to the leader; the tasks, revisions, endpoints and networks that it is sent |
| audit, finding | a comparison of the actual state with the desired one; each difference |
| driver | a network, volume or log driver, as in Docker, and nothing else |
| place | a slot as text, in the names of tasks and backups: its number, or for a global service the node's id |
| desired state | READY, RUNNING (COMPLETE for a job), SHUTDOWN, REMOVE. It only moves forward in this order |
| current, stable revision | the newest; the one in effect, which during a trial is the one before the candidate |
| restart generation | a number that two revisions share if changing from one to the other needs no new tasks |
| hand-over | the moment at which the old task of a slot is told to stop for its replacement |
| withdrawn | of a task, no node sends it new connections; of a node, its address is out of the DNS records |
| eviction | stopping a task because its node has changed and no longer fits it |
| iteration, instant | one pass of a job through all its slots; one of a schedule's times |
| binding | says which volume a name means: for the cluster, or for one service, slot or node |
| stamp | a counter that a node raises beside a volume's files while tasks write. A restore raises the generation |
| gone back | of a volume: its stamp shows older files than before |
| moment, lineage | the time of a copy's files; a random id of its data, which stays through moves and restores |
| data wait | how long a task waits for the node of its volume, before it starts elsewhere without the data |
| pin | the mark that keeps the best surviving copy of a lost volume from expiring in a trash |
| retirement | the mark on an old volume, until its node has put it into the trash |
| spare | the managers' record of a volume in a node's trash, or of a former standby |
| unheard node | a node that has not reported its volumes since the cluster was restored |
| in doubt | of a volume after such a restore: a node is unheard or may have newer files, or the known ones are gone |
| unloaded | of a slot: it waits for a restore to load its dump |
| rewind | the data of a slot goes back in time, and its dependents are restarted |
| catalog | the list of the series at the destination of backups |
| bundle | the volumes of one node that must move together; in `agent/runtime/oci`, a container's directory |
| pass, chore | taking and sending one snapshot of a set of volumes; calls that the leader makes for standbys |
| attachment | the connection of a service to a network, with its aliases there |
| network table | all endpoints and services of one network, at one version |
| standby endpoint | an endpoint that waits for an address which another task holds. It has nothing to do with volumes |
| VNI, VTEP, FDB | a network's number in VXLAN; a node's address for VXLAN; which MAC address is behind which of these |

Programs import the types that `tests/compat/surface.txt` lists, so their modules are never moved or renamed. All else is
private. Put a new module beside its users if one program needs it, and else into the package of its subject.
"""
