"""`covey compose watch` and `up --watch`: bring changes of local files into the tasks, by the rules of `develop.watch`.

* `rules`: which files a rule is about, and where they belong in a container.
* `file_tree`: what these files are like now. Events only say where to look again (`file_events`), so files that come and
  go, moves and lost events need no cases of their own.
* `changes`: decides. Differences go in; what each task lacks, and whether to restart or rebuild, comes out.
* `task_sync`: sends each task what it lacks. `start_holds` has nodes wait for that before a new task starts, so a restart
  is an ordinary replacement of tasks, and needs no new image.
* `replacements`: restarts and rebuilds. `session` runs all of these.

The changes are known only to this process. Once it has ended, new tasks have the files of their image.

* `.dockerignore`, `.git`, `.idea` and the temporary files of editors are ignored, unless `path` names a single file.
* Nothing is written into bind mounts. A synced file has the local mode, and the owner of the file that it replaces, or
  else of its folder. A deleted folder stays where it has other files. The image needs no `tar` or `rm`.
* A service without `build` gets the changes from before the start only with `initial_sync`.
* A node waits up to 20 s for a new task's files. One that cannot be reached starts it, and gets them later. Such tasks
  do not run the command of `sync+exec`, and those of `compose run` have only their image.
* A failed sync, command or build is reported, and the watching goes on.
"""
