"""What people are told of the rules of `--place`."""

from covey.model.objects import Service
from covey.model.placement_rules import describe_rules, full_names
from covey.model.specs import ServiceSpec
from manager.store.view import BY_NAME, View


def placement_note(view: View, spec: ServiceSpec) -> str:
    """Say which nodes new tasks prefer, and which of the named services do not exist; empty without rules."""
    if (rules := spec.task.placement.rules) is None:
        return ""
    missing = [
        name
        for name in (*rules.near, *rules.away)
        if not any(view.find(Service, BY_NAME, each) for each in full_names(spec, name))
    ]
    return f"for its new tasks, {describe_rules(rules)}" + "".join(
        f"; there is no service {name}" for name in missing
    )
