"""`covey volume`: the volumes of all nodes.

`group` lists, creates and removes them. `archives` has `backup` and `restore`. `moves` has `move` and `use`, with the
checks that need the nodes' answers. `folders` has `copy-folder`. `inspection` prints for `inspect`.
"""
