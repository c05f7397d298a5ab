"""The parts of a migration that wait.

An export blocks: `swarm_reader` and `secret_reader` ask Docker (`docker_api`), and `export_file` writes the result.

An import runs in an event loop: `importer` has its steps. `service_data` decides which volumes go where, and
`volume_copier` copies one. `source_swarm` finds what still runs in the swarm, and `source_host` reads the files of one of
its hosts. `record_store` keeps the record.
"""
