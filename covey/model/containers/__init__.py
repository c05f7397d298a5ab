"""What a container may do and use, and the states of single containers.

* `capability`: the names of Linux capabilities.
* `seccomp`: profiles of system calls.
* `signals`: signals as people and images write them.
* `node_access`: the access to a node that its settings must allow.
* `swarm_labels`: the labels that programs for Docker Swarm read.
* `compose_client`: what belongs to the projects of `docker compose`.
* `container_lifecycle`: the requests that each state of a single container allows.
* `container_limits`: CPU shares, CPU sets and swap of single containers.
* `limits_hit`: OOM kills, CPU throttling and forced stops, in words.
"""
