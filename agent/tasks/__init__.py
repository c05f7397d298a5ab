"""Runs the tasks of this node: from the assignment to the running container, and to its end.

How a task advances:

1. An event arrives: a manager changed the assignments, an action finished, a container exited, a timer is due.
2. `node_tasks.py`, a state machine, notes it in the task's record (`task_record.py`).
3. It asks the table in `lifecycle.py` for the next step. The step is a new state of the task, or an action.
4. `action_builder.py` makes the action complete: which image, which network, which container.
5. `io/action_runner.py` performs it. Its result is the next event.

So a task has at most one action under way. States only rise:

    ACCEPTED -> PREPARING -> READY -> STARTING -> RUNNING -> COMPLETE | FAILED
    a failure before STARTING is REJECTED; a task that is told to stop becomes SHUTDOWN

A container with a health check stays in STARTING until it is healthy, and one without until it listens
(`port_scans.py`). If it becomes unhealthy, the agent reports that,
then stops the container, and the task fails. So it does with any container whose conmon has died. A running task that is
to stop is drained first (`draining.py`). For a container of Docker's API, health is only shown (`OneOffRun.health`).

Also here:

* `events.py`: the events and effects of the state machine.
* `assignment_cache.py`: what the managers assigned to this node. `restore.py`: continues after a restart of the agent.
* `container.py`, `container_files.py`: make a runtime's `Container` of a task's spec and its image's configuration.
* `task_files.py`: the secrets and configs of a task. Their data is in memory only until the container is created.
* `volume_exclusion.py`: when a task has to wait for another one that has its files; `server_files.py` compares those.
* `volume_inspections.py`: when containers are searched for database servers; `io/database_scan.py` does it, and
  `server_commands.py` reads their commands.
* `io/write_watcher.py`: which volumes and folders tasks have not written to, and when stamps are raised.
* `one_offs.py`: the tasks of a one-off share their files, and follow changes of their networks and limits.
* `sidecars.py`: tasks in the network of another start after it, and end before it.
* `fixed_addresses.py`: when a task may use its fixed addresses.
* `kept_volumes.py`: which volumes no prune removes.
* `concurrency_limits.py`: how many actions may run at once, and which goes first.
* `table_queue.py`: applies network tables to the kernel and the DNS server, one at a time for each network.
* `io/`: performs actions, and keeps assignments and statuses in a database.

Rules:

* A container is started at most once. STARTING is saved on disk before the start; and if the managers know a later
  state of a task than this node does, its container is lost, and no new one is created.
* What fails for now (a registry that does not answer, a full disk) is retried, with the reason in the task's
  status. What can never work ends the task.
* An ended container stays until the managers remove the task, with its log and the files that it wrote, but without its
  network, secrets and configs.
"""
