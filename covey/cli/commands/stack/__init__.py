"""`covey stack`: deploys stack files, which `covey.compose` reads.

`group` has the commands that need no files. `deploy` goes through these steps, which `covey compose` uses too: `files`,
`grants` (access to nodes), `prerequisites` (what must exist), `builds` (in `build_order`), `wait`, and after a
failure `restore`. `file_warnings` leaves out the harmless warnings that the last deploy had too.
"""
