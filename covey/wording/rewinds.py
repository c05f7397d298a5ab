"""Says which services are restarted when data goes back in time, and which are not."""

from collections.abc import Collection, Iterable, Mapping, Sequence

from msgspec.structs import replace

from covey.model.names import listed
from covey.model.objects import Dependent
from covey.model.quantity import plural
from covey.model.rewinds import RewindStatus


def to_restart(dependents: Iterable[Dependent]) -> list[str]:
    """Name the dependents that have no obstacle."""
    return [each.service for each in dependents if not each.obstacle]


def plan_lines(statuses: Sequence[RewindStatus], *, spared: bool) -> list[str]:
    """Return the lines of a recovery's plan. Services that it recovers start afresh anyway."""
    own, lines = {each.service for each in statuses}, list[str]()
    for each in statuses:
        if names := to_restart(each.planned):
            flag = "" if spared else f"; --no-restart leaves {plural(len(names), 'it', 'them')} alone"
            lines.append(f"{_restart_text(each.service, names, spared=spared)}{flag}.")
        left = [f"{e.service} ({e.obstacle})" for e in each.planned if e.obstacle and e.service not in own]
        if left:
            lines.append(f"These depend on {each.service}, but are not restarted: {', '.join(left)}.")
    return lines


def due_text(status: RewindStatus) -> str:
    """Say what follows once a service serves its older data; empty if nothing does."""
    names, spared = to_restart(status.planned), status.rewind.spares_dependents
    return _restart_text(status.service, names, spared=spared) if names else ""


def _restart_text(service: str, names: Sequence[str], *, spared: bool) -> str:
    verb = plural(len(names), "is", "are") + (" not" if spared else "")
    return f"Once {service} serves, {', '.join(names)} {verb} restarted"


def restarting_text(outcomes: Mapping[str, Sequence[Dependent]]) -> str:
    """Name the services that are restarted, and only the rewound ones that they depend on; empty if there are none."""
    causes = {name: found for name, some in outcomes.items() if (found := to_restart(some))}
    names = dict.fromkeys(each for some in causes.values() for each in some)
    return f"restarting {', '.join(names)}, for the older data of {listed(list(causes))}" if names else ""


def mere_neighbours(statuses: Sequence[RewindStatus]) -> set[str]:
    """Name the other services of the stacks that depend on none of these."""
    related = {one.service for each in statuses for one in each.planned}
    return {name for each in statuses for name in each.neighbours} - related


def left_alone_text(outcomes: Mapping[str, Sequence[Dependent]], neighbours: Collection[str]) -> str:
    """Name the services that were not restarted, with the commands. `outcomes` are by the service that was rewound."""
    dependents = [each for some in outcomes.values() for each in some]
    fresh = {*outcomes, *to_restart(dependents)}
    reasons = dict.fromkeys(
        neighbours, Dependent(obstacle="in the stack, but its depends_on does not lead there")
    )
    reasons |= {each.service: replace(each, service="", service_id="") for each in dependents}
    groups = dict[Dependent, list[str]]()
    for name in sorted(reasons.keys() - fresh):
        groups.setdefault(reasons[name], []).append(name)
    if not groups:
        return ""
    commands = (_restart_line(names, why) for why, names in groups.items())
    return "\n".join(
        (
            f"the data of {listed(list(outcomes))} has gone back in time. These services were not restarted; restart "
            "those that remember newer data:",
            *commands,
        )
    )


def _restart_line(names: Sequence[str], why: Dependent) -> str:
    """The list is made to be pasted, so a command that could do harm is commented out."""
    if why.is_deferred:
        return f"  # {' '.join(names)}: {why.obstacle}; the restart follows by itself once that has ended"
    return f"  {'# ' if why.is_risky else ''}covey service restart {' '.join(names)}  # {why.obstacle}"
