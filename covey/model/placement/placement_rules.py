"""The rules of `--place` as people read them, and which services they name. Pure."""

from covey.model.specs import PlacementRules, ServiceSpec
from covey.model.stacks import NAMESPACE_LABEL


def full_names(spec: ServiceSpec, name: str) -> tuple[str, ...]:
    """Return what a name in the rules of a service stands for: that service, and the one of its own stack."""
    stack = spec.labels.get(NAMESPACE_LABEL)
    return (name, f"{stack}_{name}") if stack else (name,)


def rules_text(rules: PlacementRules) -> str:
    """Return the rules as `--place` takes them."""
    named = (f"{key}={name}" for key, names in (("near", rules.near), ("away", rules.away)) for name in names)
    return ",".join((*(["pack"] if rules.pack else []), *named))


def describe_rules(rules: PlacementRules) -> str:
    """Say which nodes the rules prefer, in the order in which they count."""
    parts = (
        f"without {' or '.join(rules.away)}" if rules.away else "",
        f"with {' and '.join(rules.near)}" if rules.near else "",
        "that are fullest" if rules.pack else "",
    )
    return "nodes " + ", then those ".join(part for part in parts if part) + " come first"
