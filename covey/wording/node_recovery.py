"""Formats the plan of `covey node recover`, and what is left to do after it. Pure."""

from collections.abc import Collection

from covey.derived.recovery_plan import RecoveryPlan, RecoveryStep
from covey.model.names import listed

from .text import ago, table


def plan_text(plan: RecoveryPlan, now_ns: int) -> str:
    """List each slot with its backup and its node, and then why the others are skipped."""
    lines = [
        f"Node {plan.node} was removed."
        if plan.is_removed
        else f"Node {plan.node} is down. If you can start it again, do that instead: it loses nothing."
    ]
    if not plan.steps:
        return "\n".join([*lines, "There is nothing to restore."])
    rows = [
        (
            each.slot,
            ", ".join(each.backups) or "-",
            ago(each.backup_at_ns, now_ns) or "-",
            "-" if each.skipped else each.node_name,
            _action(each),
        )
        for each in plan.steps
    ]
    lines += ["", table(("SERVICE", "BACKUP", "CREATED", "NODE", "ACTION"), rows)]
    skipped = [f"{each.slot}: {each.skipped}" for each in plan.steps if each.skipped]
    return "\n".join([*lines, *([""] if skipped else []), *skipped])


def _action(step: RecoveryStep) -> str:
    if step.skipped:
        return "skip"
    stop = f"stop {listed(step.stop)}, " * bool(step.stop)
    return f"{stop}replace the files" if step.force else "restore"


def to_do_text(left: RecoveryPlan, failed: Collection[str]) -> str:
    """Say what people still have to do. `left` is the plan as it is after the run, in which some slots have `failed`."""
    open_steps = {each.slot: each.skipped for each in left.steps if not each.is_note}
    again = f"fix the cause above, then run again: covey node recover {left.node}"
    items = [f"{slot}: {open_steps.get(slot) or again}" for slot in dict.fromkeys((*open_steps, *failed))]
    if not left.is_removed:
        when = "Only then remove" if items else "Remove"
        if left.is_manager:
            items.insert(0, f"Demote the manager now, which touches no data: covey node demote {left.node}")
        items.append(f"{when} the node: covey node rm {left.node}")
    items.append(f"Add another host: covey node add {'--role manager ' * left.is_manager}USER@HOST")
    return "\n".join(["", "Still to do:", *(f"- {each}" for each in items)])
