"""Tells when a paused update is part of a failed release, for which the advice is a rollback of the stack."""

from covey.model.objects import Revision, Service
from covey.model.stacks import stack_of

_GO_BACK = "go back with `covey stack rollback "


def paused_stack(service: Service, current: Revision) -> str:
    """Return the stack whose rollback undoes the paused update of a service; empty if there is none."""
    status, record = service.update_status, service.last_deploy
    if not status.state.paused or status.state.rollback or status.is_restart:
        return ""
    if not (current.deploy and record and record.revision_before) or record.rolled_back:
        return ""
    return "" if is_kept_for_data(service) else stack_of(current.spec.labels)


def is_kept_for_data(service: Service) -> bool:
    """Tell whether an automatic rollback has left the service as it is now, to keep its data."""
    return (
        service.skipped_rollback is not None and service.skipped_rollback.revision_id == service.revision_id
    )


def keeping_remedy(service: str) -> str:
    """Say what to do about a service that `is_kept_for_data`."""
    plan = f"`covey service rollback --plan {service}` shows what a rollback does"
    return f"deploy a fix that keeps the files of {service}; {plan}"


def failed_rollback_remedy(service: str) -> str:
    """Say what to do about a paused rollback."""
    return (
        "the earlier version fails too, so deploy one that works; or remove the cause, and "
        f"`covey service update {service}` continues it"
    )


def without_remedies(message: str, service: str) -> str:
    """Return the status of a rollout without the commands that continue it or roll it back."""
    message = message.replace(f"; `covey service update {service}` continues it", "")
    return message.replace(f", `covey service rollback {service}` rolls it back", "")


def stack_remedy(stack: str) -> str:
    """Say what to do about a failed release."""
    return f"{_GO_BACK}{stack}`, or deploy a fix"


def is_stack_remedy(advice: str) -> bool:
    """Tell whether advice begins with a `stack_remedy`."""
    return advice.startswith(_GO_BACK)
