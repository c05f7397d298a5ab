"""`covey stack`. `group` has the commands that need no files. `covey.cli.deploy` does the work."""
