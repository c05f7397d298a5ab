"""The profile "files": an operator changes services that have data, and no slot gets other files by surprise.

* `world`: the phases of a run, and when the cluster is at rest.
* `stack`: the services, and the edits that people make to them.
* `commands`: what the operator does. `requests` has the managers' own handlers answer it.
* `disks`: the files on the hosts, whatever managers and agents believe.
* `surprises`: compares the files that slots get with what was reported and declared.
* `servers`: checks that one server runs on the files of a host, and that nothing else waits.
"""
