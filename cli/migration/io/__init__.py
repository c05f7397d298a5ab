"""The parts of a migration that do I/O.

An export uses blocking calls: `swarm_reader` and `secret_reader` ask Docker (`docker_api`), and `export_file` writes
the result.

An import runs in an event loop:

* `importer` has its steps, and `import_run` the state that they share.
* `volume_import` decides which volumes go where, and `volume_copier` copies them.
* `service_import` creates and starts services. `mount_facts` inspects their anonymous volumes and bound folders.
* `source_swarm` asks the swarm for its current state, and `source_host` reads the files of one of its hosts.
* `record_store` stores the record.

`copy_back` returns a volume to the swarm.
"""
