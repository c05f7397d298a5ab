"""Services, jobs and their tasks: how many there are, when they run, and whether they serve.

* `replicas`: which numbers of replicas people may ask for.
* `service_counts`: how many tasks run, should run, and have succeeded.
* `autoscaling`: its targets, and which number of replicas a change keeps.
* `dependencies`: tasks that wait for other services, in words.
* `jobs`: the size of a job, and its time limit.
* `schedules`: when a job or a backup is due.
* `cron`: the instants of a schedule.
* `slot_key`: which slot a task is in.
* `serving`: whether a task is healthy, and requests reach it.
* `failed_task`: the task that shows best why a service fails.
* `members`: how many replicas of a clustered service a drain leaves.
* `timeline`: the steps from a task's creation to its end.
"""
