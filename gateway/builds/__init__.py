"""Runs the builds of Docker's clients on a manager, one at a time, with the code of `covey build`.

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

Compose, Testcontainers and pipelines build through the socket, so both of Docker's protocols are served; the classic
one alone has no secrets, and Docker has announced its removal. BuildKit itself is in Debian only as a part of dockerd,
and does not see the cluster's images. A build as a task would need an image with a builder, and a privileged container.

buildah leaves its step running when it is killed, hence the namespaces and the supervisor. Steps use the host's
network, because buildah's bridge would add firewall rules that nobody removes after a kill. One build runs at a time,
so the limits are totals, and cleaning up needs only one lock.
"""
