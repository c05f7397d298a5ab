"""Which numbers of replicas people may ask for. Pure."""

from msgspec.structs import replace

from covey import limits
from covey.errors import InvalidArgument
from covey.model.specs import ServiceSpec
from covey.model.states import ServiceModeKind

from .autoscaling import autoscale_text, scales_itself, with_replicas


def scale_spec(spec: ServiceSpec, replicas: int) -> ServiceSpec:
    """Return the spec with another number of replicas (or of a job's completions).

    Raises InvalidArgument if the service cannot have that number.
    """
    check_replicas(spec.mode.kind, replicas)
    check_not_autoscaled(spec, replicas)
    if spec.mode.kind.job:
        return replace(spec, mode=replace(spec.mode, total_completions=replicas))
    return with_replicas(spec, replicas)


def check_replicas(mode: ServiceModeKind, replicas: int) -> None:
    """Raise InvalidArgument if no service of this mode can have this number."""
    if mode.everywhere:
        name = mode.name.lower().replace("_", "-")
        raise InvalidArgument(f"--replicas {replicas}: a {name} service runs one task per node; leave it out")
    if replicas > limits.replicas_max:
        raise InvalidArgument(f"--replicas {replicas}: the maximum is {limits.replicas_max}")
    if replicas == 0 and mode.job:
        raise InvalidArgument(
            "--replicas 0: a job needs at least one task; to stop it, use `covey service stop`"
        )


def check_not_autoscaled(spec: ServiceSpec, replicas: int) -> None:
    """Raise InvalidArgument if the service chooses its number itself. It may be given 0, which suspends that."""
    if spec.autoscale and scales_itself(spec) and replicas:
        raise InvalidArgument(
            f"{spec.name} autoscales ({autoscale_text(spec.autoscale)}), so it cannot be given {replicas} replicas; "
            "change min and max with `covey service update --autoscale`, or add `--autoscale none` there"
        )
