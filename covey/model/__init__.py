"""The data model: what people ask for, what exists, and what managers send to agents.

* Specs are what people ask for. Covey never changes them.
* Objects are what managers store. Each one has an `id`, a `meta` with the store index of its last change, and a
  status, which is separate from its spec.

All types are frozen `msgspec.Struct`s; to change one, make a copy with `msgspec.structs.replace`. Field names
are the same as in the protobuf messages in `proto/covey/v1`, so that one generic codec (`covey.wire.codec`)
converts all of them.

Every version of a service's spec is a `Revision`, which is stored once and never changes. A task has only the
ids of its service and revision, and its slot or node.

This package also has pure functions that managers, agents and the command line must share: `constraint`,
`generic` (generic resources), `template`, `expansion` and `file_template` (templates, filled in for each task),
`difference` (between revisions), `task_changes` (which changes need new tasks), `conditions` (of nodes, with their
effects), and a module for each feature, such as `autoscaling`, `cron`, `lingering`, `log_drivers` and `node_access`.
"""
