"""Performs the actions of tasks, and keeps the agent's database.

* `action_runner.py`: performs each action, and turns its end into an event. `action_stats.py` counts them.
* `start_holds.py`: lets callers put files into a container before it starts.
* `file_fetcher.py`: fetches the data of secrets and configs, from any manager.
* `database.py`: assignments, statuses and network tables on disk. `table_journal.py`: saves tables as deltas.
* `stop.py`: stops and removes everything on the node, for a shutdown of the host and for leaving a cluster.

What cannot be undone begins only once everything decided before it is on disk. Every failure becomes an
`ActionFailure`, which says whether it can help to try again. Unexpected exceptions are logged with their traceback.
"""
