"""The profile "files": an operator changes services that have data, and each task runs with its own files or waits.

* `world`: the phases of a run, when the cluster is at rest, and what the checkers look up.
* `stack`: the services, and the edits that people make to them.
* `commands` and `volume_commands`: what the operator does. `requests` has the managers' own handlers answer it.
* `advice`: does what a waiting task advises.
* `places`: where the files of a container are.
* `writes`: checks that a task that starts finds all writes of its data.
* `refusals`: checks that a change that leaves data behind is refused, and an ordinary one is not.
* `servers`: checks that one server runs on the same files, and that nothing else waits for that.
"""
