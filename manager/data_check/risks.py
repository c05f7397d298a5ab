"""Turns the risks of a change into warnings, or into a refusal if the cluster has `--risky-changes refuse`. Pure."""

from collections.abc import Sequence

from covey import limits
from covey.errors import FailedPrecondition
from covey.model.objects import Cluster
from manager.store.view import View

_WAY_OUT = (
    "To go on anyway, repeat it with --accept-risk. Only `covey` has that flag: make the change with it, or let "
    "other clients through with `covey cluster update --risky-changes warn`"
)


def warn_or_refuse(view: View, texts: Sequence[str], *, accepted: bool, plan: bool = False) -> list[str]:
    """Return the warnings for a change with these risks, or raise `FailedPrecondition`. A `plan` is never refused."""
    if not texts or accepted or not any(each.spec.refuse_risky_changes for each in view.all(Cluster)):
        return list(texts)
    if plan:
        return [*texts, "this cluster refuses risky changes, so this one needs --accept-risk"]
    last = f"This cluster refuses risky changes, so this one was not made. {_WAY_OUT}"
    raise FailedPrecondition("\n".join([*_that_fit(texts, limits.status_message_chars_max // 2), last]))


def _that_fit(texts: Sequence[str], chars: int) -> list[str]:
    """An error message is cut at a limit, and the way out is at its end."""
    for count, text in enumerate(texts):
        chars -= len(text)
        if chars < 0 and count:
            return [*texts[:count], f"and {len(texts) - count} more, which --plan lists"]
    return list(texts)
