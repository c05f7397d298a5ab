"""`covey compose`: runs the Compose project of a folder as a stack.

`project` finds the files and the stack. `up`, `run` and `down` build on the steps of `covey stack`; `group` has the
commands that only hand the project's services to other commands. `data` keeps anonymous volumes and folders with
their services, and `order` stops clients before their servers. `watch` brings changes of local files into the tasks.
`releases` hands the project
to the history and the rollback of stacks.
"""
