"""Moves a Docker Swarm into a Covey cluster: `covey migrate export` and `import`. All of it runs in the client.

In this package, "the swarm" is the Docker Swarm and "the cluster" is Covey. "The stop" is the moment at which the user
stops a service in the swarm for the move. A "test run" starts a service in the cluster while it still runs in the swarm
(`--start-anyway`). "The way back" is a list of printed commands that undo the move.

* `exported`: the contents of an export. Specs stay in Docker's JSON, so the importing release decides what they mean.
* `inventory`: which copy of a volume and which image each service of a swarm has, and what will not move.
* `history`: what a swarm forgets when a service is stopped.
* `swarm_placement`: on which nodes the swarm may start a service.
* `translation`: turns an export into Covey's specs.
* `options`: the flags of an import.
* `start_rule`: whether a service starts, or why it is kept stopped.
* `record`: what imports have created, so that a repeated import can tell those objects from the cluster's others.
* `recollection`: completes an export with what the record knows.
* `next_steps` and `shell_commands`: what people run to stop the services in the swarm, and to go back.
* `io`: the calls to Docker, to the hosts of the swarm and to the cluster.

Invariants:

* No export or import stops, writes or deletes anything in the swarm, except for the service that reads secrets.
* The record names an object before it is created, so an import can be killed at any time and repeated.
* Each service is created stopped, and only `start_rule.decide` lets it start. An import never changes a service that
  has started.
* No task starts before the managers know where its volumes are, and no import writes to a volume that a task has used.

Scaling a service to 0 in the swarm destroys its number of replicas and its tasks, which alone say where the data is. So
exports keep a history, and 0 replicas count as the stop; a label would miss stops by hand. A service that was kept
stopped is made anew, not updated: a failed update would roll back to the old release, on the new data. Bound folders
are compared, not copied, because they are the host's, and may be shared.
"""
