"""Runs the builds of Docker's clients on a manager, one at a time, with the code of `covey build` (ADR 53).

    gateway ── supervisor ── worker ── buildah ── a step
                             └─ in a cgroup, with namespaces for processes and mounts

* `job`: what these processes are told, and what they answer.
* `supervisor` waits for its turn, watches the disk, and cleans up, also after the gateway was killed.
* `worker` unpacks the `context`, builds, and loads the image into the cluster. Of buildx it asks for `client_inputs`.
* `cgroup` has the limits, and `folders` the cache and the lock. `egress_filter` enforces `block-subnet`.
"""
