"""What all parts of Covey share, and the Python API.

Covey runs containers as services on a cluster of hosts, and connects them by overlay networks. It consists of the
`covey` command, one `coveyd` per host, and the manager and agent processes that coveyd supervises. Managers and
agents never import each other; they share only the packages here.

* `covey.model`: the data model. Frozen structs for specs (what people ask for), objects and their status (what
  exists), and what managers send to agents (assignments and network tables).
* `covey.derived`: where the data of volumes is, and how to get it back.
* `covey.protections`: the settings that protect a service, and which of them a rollback keeps.
* `covey.option` and `covey.feature_level`: what the model's fields declare, and which release a value needs.
  `covey.version_gate` refuses what not all hosts know yet.
* `covey.version`: the version that all programs report.
* `covey.usage_metrics`: what the usage history records.
* `covey.parse`, `covey.validation` and `covey.limits`: read values as people write them, and check specs.
* `covey.docker_json` and `covey.gotemplate`: Docker's JSON, and Go's templates.
* `covey.wire`: gRPC. One codec maps structs to the protobuf messages in `covey.v1` by field name; channels and
  servers enforce the TLS rules.
* `covey.identity`: certificates, join tokens, and the roles they prove.
* `covey.statemachine`: the interface of all code that decides: an event in, effects out, without clock and
  randomness.
* `covey.io`: access to the operating system that several programs need (namespaces, processes, files, logs).
* `covey.trash`: how a node stores removed data.
* `covey.archives` and `covey.images`: tar archives of files; registries, and archives of images.
* `covey.client`: the asynchronous API client. The command that uses it is the package `cli`.
* `covey.wording`: what the command and the dashboard tell people, in the same words.

`covey.v1` is generated from `proto/`. It is committed, and a test checks that it is current.
"""
