"""Builds specs from options: pure functions from what was asked for to what is sent.

`create` and `update` work in the same way: options are applied to a spec. `create` begins with the default spec.
The options are a dictionary by name (with underscores), already read by `covey.parse`. It contains only the
options that were given, so an update changes nothing that it does not mention.

`fields` maps options to fields of the spec, `apply_options` applies them, and `option_conflicts` finds options
that contradict each other before anything is sent.
"""
