"""Moves a Docker Swarm into a Covey cluster: `covey migrate export` and `import`. All of it runs in the client.

* `exported`: what an export has. Specs stay in Docker's JSON, so the importing release decides what they mean.
* `inventory`: which copy of a volume and which image each service of a swarm has, and what will not move.
* `history`: what a swarm forgets when a service is stopped. `swarm_placement`: where it would start one.
* `translation`: an export as Covey's specs. `options`: what people choose for an import.
* `start_rule`: whether a service starts, or why it is held.
* `record`: what imports have made, by which a repeat tells that from what the cluster has from elsewhere.
  `recollection` completes an export with it.
* `next_steps` and `shell_commands`: what people run to stop the services in the swarm, and to go back.
* `io`: the calls to Docker, to the hosts of the swarm and to the cluster.

What always holds:

* No export or import stops, writes or deletes anything in the swarm, but for the service that reads secrets.
* The record names an object before it is made, so an import can be killed at any time and repeated.
* Each service is created stopped, and only `start_rule.decide` lets it start. One that has started is never changed.
* No task starts before the managers know where its volumes are, and no volume is written that a task has used.
"""
