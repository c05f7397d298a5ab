"""What `covey service why` says, for pages that are made again and again."""

# shell: asks the manager why services are as they are

import asyncio
from typing import cast

from covey import limits
from covey.client.explanations import explain_fully
from covey.client.views import Explanation
from covey.errors import CoveyError

from ..page import Visit
from .states import tasks_of

_AGE_NS = 5_000_000_000  # an explanation also depends on nodes and other services


async def explain(visit: Visit, service_id: str, task_id: str = "") -> Explanation | str:
    """Return the explanation of a service or of one of its tasks, or why there is none: the page comes without it.

    An open page keeps it in `visit.memory`, under `service_id`, while the service and its tasks stay as they are.
    """
    service, tasks = visit.tables.service.get(service_id), tasks_of(visit.tables, service_id)
    state = service, len(tasks), max((task.meta.version for task in tasks), default=0)
    known_state, at_ns, known = visit.memory.get(service_id, (None, 0, None))
    if known_state == state and visit.now_ns - at_ns < _AGE_NS:
        return cast(Explanation, known)
    if not visit.status.has_quorum:
        return "the managers have no quorum"
    try:
        async with asyncio.timeout(limits.dashboard_explain_s):
            found = await explain_fully(visit.client(), task_id or service_id)
    except TimeoutError:
        return f"the manager has not answered within {limits.dashboard_explain_s:g} s"
    except CoveyError as error:
        return str(error)
    visit.memory[service_id] = state, visit.now_ns, found
    return found
