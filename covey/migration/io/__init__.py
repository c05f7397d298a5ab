"""The parts of a migration that wait.

An export blocks: `swarm_reader` and `secret_reader` ask Docker (`docker_api`), and `export_file` writes the result.

An import runs in an event loop: `importer` has its steps, which share an `import_run`. `volume_import` decides which
volumes go where, and `volume_copier` copies one. `service_import` creates and starts services, with what `mount_facts`
finds of their other data. `source_swarm` asks the swarm what it has now, and `source_host` reads the files of one of its
hosts. `record_store` keeps the record.

`copy_back` returns a volume to the swarm.
"""
