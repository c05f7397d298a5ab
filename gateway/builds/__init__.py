"""Runs the builds of Docker's clients on a manager, one at a time, with the code of `covey build` (ADR 53).

    gateway ── supervisor ── worker ── buildah ── a step
                             └─ in a cgroup, with namespaces for processes and mounts

* `job`: what these processes are told, and what they answer.
* `supervisor` waits for its turn, watches the disk, and cleans up, also after the gateway was killed.
* `worker` unpacks the `context`, builds, and loads the image into the cluster. Of buildx it asks for `client_inputs`.
* `cgroup` has the limits, and `folders` the cache and the lock. `egress_filter` enforces `block-subnet`.

Workers, the read-only socket and viewers cannot build. A build ends when its client disconnects or the gateway stops.

A base is looked for in the cluster, then among the images that the node has pulled, and is then pulled with the
client's login. One that only an ONBUILD step or an expression like `${NAME%suffix}` names is not pulled.

Secrets stay in memory, unless a step writes them to a file. Build arguments are in no list of processes, except those
that would affect buildah itself as variables, such as `PATH`, `HOME` and `LD_*`. As in Docker, the image's history has
them.
"""
