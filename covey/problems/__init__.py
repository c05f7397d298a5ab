"""What is wrong with a cluster: one list for `covey cluster status`, the dashboard and notifications. Pure.

* `listing`: `find_problems` calls every finder, links consequences to their causes, and sorts.
* `facts`: what finders read. The store of a manager and the tables of a dashboard both provide it.
* `backups`, `managers`, `nodes`, `services`, `service_data`, `routes`, `stored_data`, `copies`, `unattached`,
  `standbys`, `pause`, `unsaved_volumes`,
  `notifications`: the finders.
  `manager_facts` is what a manager knows of the others, and `failures` says which failed tasks still count.
* `releases`: the one piece of advice for the problems of a failed release, and which of them its rollback ends.

A new kind of problem needs a name in `covey.model.problem`, a function from `ProblemFacts` to problems, a line in
`listing.FINDERS`, and a row in docs/how-to/answer-alerts.md.

Rules:

* What is under way and has met no obstacle, such as a deploy, is no problem. A problem may still be over in seconds,
  and those of nodes pause during an election. Whoever sends messages waits before both the first and the last one.
* Only `ClusterProblem.detail` may quote what an agent says of a task: that may hold output, or values of variables.
* Finders run every few seconds. Only those of services read tasks: they skip `ProblemFacts.sound_services`, or
  the services without mounts.
"""
