"""What a deploy does, for `covey stack` and `covey compose`.

`reading` turns the files, which `cli.compose` reads, into specs, with the `grants` of access to nodes. `deployment`
takes them through the other steps: `prerequisites` (what must exist), `builds` (of the `build_scope`, in
`build_order`), the request (after `leaving_networks`), and `wait`, which reports the `stored_outcome`. `file_warnings`
leaves out the harmless warnings that the last deploy had too, and `mounted_files` explains a deploy that changes
nothing. `rollback` and `remove` undo deploys, and `makers` keeps the two commands from each other's stacks.
"""
