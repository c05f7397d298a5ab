"""The top-level commands for single containers, on whichever node they are.

* `run` and `one_offs`: start, list, stop and remove one-off tasks. `one_off_changes` changes them while they run.
* `file_changes`: lists what a container has written.
* `sessions` (`exec`, `attach`, `top`), `copy_files`, `stats` and `port_forward`: reach into any task.
"""
