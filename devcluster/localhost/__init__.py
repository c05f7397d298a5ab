"""Lets the published ports of a dev cluster answer on this machine's loopback addresses.

One process for each cluster runs in the machine's own network, and in the cluster's cgroup, so it ends with the cluster.

* `process`: starts it. `forwarder`: follows the managers, opens the fabric for what services publish, listens, and
  tells `covey` where (`covey.client.localhost`).
* `relays`: passes connections and datagrams on to a node. They come from `outside`, as those of any client do.
"""
