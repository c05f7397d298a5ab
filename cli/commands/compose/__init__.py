"""`covey compose`. `cli.projects` does the work.

`group` has the commands that only hand the project's services to other commands. `releases` hands the project to the
history and the rollback of stacks.
"""
