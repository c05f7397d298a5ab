"""Routes with the HAProxy of the newest Debian. These tests need the tools of a clone, which `tests/hosts` lacks."""

import pytest

from tests.vm.conftest import Vm

pytestmark = [pytest.mark.root, pytest.mark.timeout(3600)]


def test_what_routes_promise_holds_with_this_haproxy(vm: Vm) -> None:
    """The proofs with a bare HAProxy, but for those that compare times: here the processor is the limit."""
    assert vm.run("haproxy -v").startswith("HAProxy version 3.")
    files = " ".join(f"tests/integration/proxy/test_{each}.py" for each in ("delivery", "load_balancers"))
    said = vm.run(f".venv/bin/python -m pytest -q --timeout 900 {files}")
    assert " passed" in said
