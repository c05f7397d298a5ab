"""Builds specs from options: pure functions from what was asked for to what is sent.

`create` and `update` work in the same way: options are applied to a spec. `create` begins with the default spec.
The options are a dictionary by name (with underscores), already read by `covey.parse`. It contains only the
options that were given, so an update changes nothing that it does not mention.

`fields` maps options to fields of the spec, `apply_options` applies them, and `option_conflicts` finds options
that contradict each other before anything is sent.

To add an option of containers, follow docs/contributing/index.md#add-a-flag. Test a refused value in `BAD` of
`tests/support/planners/bad_values.py`, and the effect in `tests/unit/runtime/test_oci_spec.py`. What Docker does not
have is listed in `tests/shape/test_container_options.py`. These cases need more:

* If the value has a syntax of its own, write a pure function in `covey/parse/`, test what it accepts and refuses, and
  use it with `ParsedType`.
* If a range does not describe the valid values, check them in `covey/validation/containers.py` or `validate.py`, and
  raise `invalid(LABEL, ...)`.
* If it contradicts another flag, refuse that in `cli/spec/option_conflicts.py`, and in `covey/validation/`.
* If its entries are structs, say what identifies one in `_KEYS` of `cli/spec/fields.py`, and how histories show one in
  `_ENTRIES` of `covey/model/difference.py`.
* If it is a new field of such an entry, like `Mount`, add it to the entry's parser in `covey/parse/` and to its text in
  `covey/model/difference.py`.
* If stack files write it differently, leave out `PassThrough`; read it in `cli/compose/read_service.py`, convert it in
  `container_specs.py` or `convert.py`, give its key in `KEYS` of `manager_checks.py`, and add it to
  `tests/support/stacks/every_key.py`.
* If Docker's JSON writes it differently, leave out `docker`; translate it in `containers.py` and `node_containers.py`
  of `covey/docker_json/`, and back in `parse/containers.py` and `parse/one_offs.py`.
* If `docker run` has another flag for it, or it is no field of the container and `covey run` needs it, list it in
  `_FIRST` of `cli/commands/container/run.py`.
* If it gives access to the node, add a word for it in `covey/model/containers/node_access.py` and its key in
  `cli/compose/grants.py`, and name it in the help of `--allow` (coveyd, `covey dev up`) and of `covey run --like`.
* If its value also depends on the image or the node, work out the value in `agent/tasks/container.py`, as a field of
  `Container` in `agent/runtime/runtime.py`.
* If it may contain templates, add it in `covey/model/templates/expansion.py`.
* If a change needs no new tasks, exclude it in `covey/model/updates/task_changes.py`; every other change of the
  container's spec replaces them.
* If it is about networks or placement, use it in `agent/network/desired` or `manager/scheduler`.
"""
