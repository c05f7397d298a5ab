"""The autoscaler decides how many replicas the services have that ask for that (`--autoscale`).

Agents sample the tasks of these services, and send the samples with their heartbeats. They stay in the leader's memory.

* `samples`: the latest sample of each task.
* `recommendation`: how many replicas the samples call for, by the rules of Kubernetes.
* `autoscaler`: the planner. It scales up at once and down after a stabilization window, and writes the number into the
  service's current revision. The orchestrator does the rest, as for any other number of replicas.

A new leader has no samples and no history: it changes nothing until samples come, and every window begins again.

A revision for each scaling would flush the history, and be what a rollback undoes. A field of the service would make
the updates of Docker's clients "out of sequence". So a revision is not constant: nothing may cache its replicas by its
id. Prometheus as the source of samples would be something else to install and keep running.

Each scaling writes the whole spec to the log. One that is committed at the same moment as an update may be lost; the
next pass repeats it.
"""
