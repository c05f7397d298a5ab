"""Formats the plan of `covey node recover`, and what is left to do after it. Pure."""

from collections.abc import Collection

from covey.derived.recovery_plan import RecoveryPlan, RecoveryStep, RecoverySwitch
from covey.model.names import listed
from covey.model.objects import SwitchRecord
from covey.model.quantity import elapsed_text

from .giving_up import START_AGAIN, cut_off_text, writes_after
from .text import ago, table


def plan_text(plan: RecoveryPlan, now_ns: int, *, with_to_do: bool = True) -> str:
    """List each slot with its standby or backup and its node, what the switches give up, and why others are skipped.

    Without `with_to_do`, the reasons that `to_do_text` has are left to that.
    """
    if plan.down_at_ns:
        lines = [f"Node {plan.node} is down. {START_AGAIN}."]
    elif plan.is_removed:
        lines = [f"Node {plan.node} was removed."]
    else:
        lines = [
            f"Node {plan.node} has lost a volume, or its newest files. If you can mount their disk, do that instead."
        ]
    late = sorted((each for each in plan.switches if each.late_ns), key=lambda each: -each.late_ns)
    if late:
        lines = [*map(_late_text, late), "", *lines]
    if not plan.steps and not plan.switches:
        return "\n".join([*lines, "There is nothing to restore."])
    rows = [
        (
            slot,
            "standby",
            ago(e.move.equal_at_ns, now_ns) or "-",
            *(("-", "skip") if e.skipped else (e.node_name, "switch")),
        )
        for e in plan.switches
        for slot in e.slots
    ]
    rows += [
        (
            each.slot,
            ", ".join(each.backups) or "-",
            ago(each.backup_at_ns, now_ns) or "-",
            "-" if each.skipped else each.node_name,
            _action(each),
        )
        for each in plan.steps
    ]
    lines += ["", table(("SERVICE", "FROM", "CREATED", "NODE", "ACTION"), rows)]
    switches = (each for each in plan.switches if with_to_do or not each.skipped)
    texts = [f"{listed(each.slots)}: {each.skipped or _gives_up(plan, each)}" for each in switches]
    texts += [f"{e.slot}: {e.skipped}" for e in plan.steps if e.skipped and (with_to_do or e.is_note)]
    return "\n".join([*lines, *([""] if texts else []), *texts])


def _late_text(switch: RecoverySwitch) -> str:
    return (
        f"The standby of {listed(switch.slots)} is late: a switch gives up the last "
        f"{elapsed_text(switch.late_ns // 10**6)} of writes."
    )


def _gives_up(plan: RecoveryPlan, switch: RecoverySwitch) -> str:
    return f"gives up {writes_after(switch.move.equal_at_ns, plan.node, plan.down_at_ns)}"


def question_text(plan: RecoveryPlan) -> str:
    """Return the question by which people confirm a plan."""
    if late_ns := max((each.late_ns for each in plan.switches), default=0):
        return f"Go on, and give up as much as {elapsed_text(late_ns // 10**6)} of writes?"
    return "Go on, and give up the later writes?" if plan.switches else "Restore these backups?"


def switch_warnings(plan: RecoveryPlan) -> list[str]:
    """Say what people have to know before the switches of a plan."""
    switches = [each for each in plan.switches if not each.skipped]
    return [
        *(text for each in switches for text in each.warnings),
        *([cut_off_text(plan.node)] if switches and plan.down_at_ns else []),
    ]


def switched_text(switch: SwitchRecord) -> str:
    """Say that a switch is complete, what it has given up, and what becomes of the old copies."""
    node = switch.from_node_name
    once = f"If {node} returns, its tasks stop, and its" if switch.down_at_ns else "Any old"
    return (
        f"Switched volume {listed(switch.volumes)} to node {switch.to_node_name}, and gave up "
        f"{writes_after(switch.equal_at_ns, node, switch.down_at_ns)}. {once} files go to `covey trash ls`, "
        "where they stay until you delete them."
    )


def _action(step: RecoveryStep) -> str:
    if step.skipped:
        return "skip"
    stop = f"stop {listed(step.stop)}, " if step.stop else ""
    return f"{stop}replace the files" if step.force else "restore"


def to_do_text(left: RecoveryPlan, failed: Collection[str]) -> str:
    """Say what people still have to do. `left` is the plan as it is after the run, in which some slots have `failed`."""
    open_steps = {slot: each.skipped for each in left.switches for slot in each.slots}
    open_steps |= {each.slot: each.skipped for each in left.steps if not each.is_note}
    again = f"fix the cause above, then run again: covey node recover {left.node}"
    items = [f"{slot}: {open_steps.get(slot) or again}" for slot in dict.fromkeys((*open_steps, *failed))]
    if not left.is_removed:
        when = "Only then remove" if items else "Remove"
        if left.is_manager:
            items.insert(0, f"Demote the manager now, which touches no data: covey node demote {left.node}")
        items.append(f"{when} the node: covey node rm {left.node}")
    items.append(f"Add another host: covey node add {'--role manager ' if left.is_manager else ''}USER@HOST")
    return "\n".join(["", "Still to do:", *(f"- {each}" for each in items)])
