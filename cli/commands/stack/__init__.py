"""`covey stack`: deploys stack files. `cli.deploy` does the work.

`group` has the commands that need no files, and imports the others only when they run. `options` and the printing of
`logs` also serve `covey compose`.
"""
