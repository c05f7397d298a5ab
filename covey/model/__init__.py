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
| the order of copies | `volume_history` |
| tasks that wait for their data | `data_waits`, `data_reports` |
| backups | `backups`, `backup_schedules`, `backup_coverage`, `chosen_backups` |
| volumes of several tasks | `volume_sharing`, `database_files` |
| where files are kept, and what a change does to them | `storage`, `risks`, `rewinds` |

Programs import the types that `tests/compat/surface.txt` lists, so their modules are never moved or renamed. All else is
private. Put a new module beside its users if one program needs it, and else into the package of its subject.
"""
