"""Moves a Docker Swarm into a Covey cluster: `covey migrate export` and `import`. All of it runs in the client.

* `exported`: what an export has. Specs stay in Docker's JSON, so the importing release decides what they mean.
* `inventory`: which copy of a volume and which image each service of a swarm has, and what will not move.
* `translation`: an export as Covey's specs. `options`: what people choose for an import.
* `record`: what imports have made, by which a repeat tells that from what the cluster has from elsewhere.
* `shell_commands`: what people run to stop the services in the swarm, and to go back.
* `io`: the calls to Docker, to the hosts of the swarm and to the cluster.

What always holds:

* Nothing in the swarm is stopped, written or deleted, but for the service that reads secrets.
* The record names an object before it is made, so an import can be killed at any time and repeated.
* No task starts before the managers know where its volumes are, and no volume is written that a task has used.
"""
