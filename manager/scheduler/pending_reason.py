"""Why a task is pending, as a sentence: how many nodes were checked, what rules them out, and what would help.

The hint comes last, where tables that cut a long text keep it.
"""

from covey.model.quantity import counted

from .placement import RejectedNodes


def explain(ruled_out: RejectedNodes, total: int) -> str:
    """Write `no suitable node (2 checked): needs node.labels.disk == ssd; hint: label a node disk=ssd`."""
    if not total:
        return "no suitable node: the cluster has no nodes; hint: join one"
    reasons = [(len(nodes), filter.explain(nodes)) for filter, nodes in ruled_out.items()]
    if len(reasons) == 1:
        why = reasons[0][1].detail
    else:
        why = "; ".join(f"{counted(count, 'node')}: {reason.detail}" for count, reason in reasons)
    hints = ", or ".join(reason.remedy for _, reason in reasons if reason.remedy)
    return _with_hint(f"no suitable node ({total} checked): {why}", hints)


def explain_bound(ruled_out: RejectedNodes) -> str:
    """Say why a global service's task cannot start on its node."""
    filter, nodes = next(iter(ruled_out.items()))
    reason = filter.explain(nodes)
    return _with_hint(f"node {nodes[0].name} is not suitable: {reason.detail}", reason.remedy)


def _with_hint(text: str, hint: str) -> str:
    return f"{text}; hint: {hint}" if hint else text
