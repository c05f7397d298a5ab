"""The search for loops of redirects takes time in proportion to the routes."""

import pytest

from covey.model.routing.routes import redirect_loops
from covey.model.specs import HttpRoute
from tests.support.planners.counted_lines import counted_lines


@pytest.mark.parametrize("closed", [False, True])
def test_a_chain_of_redirects_is_followed_once(closed: bool) -> None:
    def lines(count: int) -> int:
        following = [*range(1, count), 0 if closed else count]
        routes = [HttpRoute(host=f"h{n}", redirect_host=f"h{to}") for n, to in enumerate(following)]
        with counted_lines() as counted:
            loops = redirect_loops(routes)
        assert len(loops) == (count if closed else 0)
        assert not closed or loops["h1"] == [f"h{n}" for n in (*range(2, count), 0, 1)]
        return counted.lines

    assert lines(200) < 5 * lines(50)
