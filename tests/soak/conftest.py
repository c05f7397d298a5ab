"""Has pytest show the values of the assertions in the steps."""

import pytest

pytest.register_assert_rewrite("tests.soak.work", "tests.soak.vanishing", "tests.soak.events")
