"""`covey volume`: the volumes of all nodes.

`group` lists, creates and removes them. `archives` has `backup` and `restore`. `moves` has `move` and `use`.
`folders` has `copy-folder`. `inspection` prints for `inspect`.
"""
