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

| subject | modules |
|---|---|
| the types | `specs`, `objects`, `states`, `assignments`, `tables`, `stored_objects` |
| names, numbers and reasons | `names`, `quantity`, `address`, `reasons`, `released_texts` |
| services | `replicas`, `service_counts`, `autoscaling`, `dependencies`, `stacks`, `compose_client`, `project_data` |
| updates | `task_changes`, `difference`, `history`, `canaries`, `error_limits`, `lingering` |
| jobs | `jobs`, `schedules`, `cron`, `one_offs` |
| placement | `constraint`, `placement_rules`, `generic`, `rebalancing`, `sidecars` |
| containers | `capability`, `seccomp`, `signals`, `node_access`, `swarm_labels`, `timeline` |
| templates and secrets | `template`, `expansion`, `file_template`, `secret_variables`, `credentials` |
| logs | `log_drivers`, `log_limits`, `log_origin` |
| images | `reference`, `registries`, `platforms`, `cluster_images`, `image_copies` |
| volumes | `volumes`, `missing_data`, `volume_moves`, `volume_doubts`, `standbys` |
| backups | `backups`, `chosen_backups` |
| volumes of several tasks | `volume_sharing`, `database_files` |
| where files are kept, and what a change does to them | `storage`, `risks`, `rewinds` |
| networks | `addressing`, `network_options`, `predefined`, `fixed_addresses`, `tunnels`, `encryption`, `changes` |
| routes | `routes`, `route_certificates`, `route_logins`, `route_faults`, `access`, `address_records` |
| nodes | `node_config`, `conditions`, `address_conditions`, `node_troubles`, `refused_nodes` |
| the cluster | `bootstrap`, `recovery`, `pause`, `store_access`, `root_rotation` |
| diagnosis | `problem`, `audit`, `host_files` |

Programs import the types that `tests/compat/surface.txt` lists, so these stay in their modules. All else is
private. Put a new private module beside its users, or into `covey.derived`, unless the model itself needs it.
"""
