"""`covey service`: creates, changes and shows services.

`group` has the commands that list, inspect and remove, and the table of the others, which are imported when they run.
The flags of `create` and `update` are rows in `cli.service_options`.
"""
