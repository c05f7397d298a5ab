"""`covey dev`: a whole cluster of real nodes on one machine, for trying out, demos and tests.

    covey dev up --workers 2        # m1, w1, w2, a registry with sample images, a client outside the cluster
    eval "$(covey dev env)"         # `covey` now connects to m1
    covey dev kill w1               # power loss; `covey dev start w1` boots it again
    covey dev pause w1              # a machine that hangs; `covey dev resume w1`
    covey dev down                  # removes everything

A node of a dev cluster consists of a network namespace with an IPv4 and an IPv6 address, a host name, a cgroup in
every hierarchy, directories for state, run files and logs, and a real `coveyd`. The nodes share the rest of the
kernel, so the fabric drops all traffic that could not pass between real hosts. The nodes use IPv4 among
themselves. IPv6 is for clients of published ports, and for connections of tasks to the outside.

* `paths`: all names and paths, derived from the checkout and the name of the cluster. So clusters never share
  any.
* `fabric`: the switch between the nodes, in its own namespace. Like a strict data centre, it forwards only
  control and bootstrap traffic, VXLAN, published ports and the registry. `slow_links`: delay, loss and a rate.
* `namespaces`, `cgroups`, `mounts`: what a node consists of in the kernel, and how it is removed completely. They
  need only the standard library, so that `sweep` works without .venv.
* `launch`: enters the cgroup and namespaces of a node, and starts a program there.
* `registry`, `images`: Debian's docker-registry on the fabric, and the sample images in it.
* `nodes`: boot and power loss of a node. `volume_disks`: its Btrfs.
* `membership`: init and join. `cluster`: the cluster as a whole.
* `members`: runs any program as a member of the cluster. `cluster_config`: the options of `covey dev up`, on
  disk.
* `localhost`: lets published ports answer on this machine.
* `queries`: asks managers for the state of the cluster.
* `cli`: the commands. `demo`: `make demo`. `sweep`: `make clean`.

Rules: a cluster is created only with `covey init` and `covey join`, like any other. Everything is found on disk
and in the kernel, never in memory, so the next `up` or `down` cleans up after a crash. Only things with names
from `paths` are removed. Every wait has a time limit, and the error says what was waited for. This is a tool for
Covey and no part of it: manager, agent and node do not know about it.
"""
