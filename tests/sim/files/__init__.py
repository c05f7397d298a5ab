"""The profile "files": an operator changes services that have data, and each task runs with its own files or waits.

* `world`: the phases of a run, when the cluster is at rest, and what the checkers look up.
* `stack`: the services, and the edits that people make to them.
* `commands` and `volume_commands`: what the operator does. `requests` has the managers' own handlers answer it.
* `advice`: does what a waiting task advises.
* `places`: where the files of a container are.
* `writes`: checks that a task that starts finds all writes of its data.
* `refusals`: checks that a change that leaves data behind is refused, and an ordinary one is not.
* `servers`: checks that one server runs on the same files, and that nothing else waits for that.

What its errors mean:

* `starts on no files`, `old files`, `other files`: a task has other writes than it is meant to have, and nobody has
  chosen that.
* `and that was not refused`: a change leaves written data behind without a risk.
* `an ordinary change has a risk`: a change that keeps mounts, placement and replicas is refused.
* `no advice ends the wait`: a task still waits after the operator has followed its advice.
* `two servers run on`, `is a second server on`: two database servers have the same files.
* `waits, and no server is in its way`: a backup tool waits for a server, or holds one up.
* `is refused`, `is not refused`, `has reported`: a refusal has changed the cluster; or the plan, the refusal and the
  change name different risks.
"""
