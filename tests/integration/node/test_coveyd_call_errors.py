"""A bug in one call to coveyd fails only that call."""

from pathlib import Path

import pytest

from covey.errors import Bug
from tests.support.faults import injected_bug
from tests.support.hosts.coveyd_host import Host
from tests.support.waiting import wait_until

pytestmark = pytest.mark.root


def test_a_bug_in_an_operation_fails_only_that_call(tmp_path: Path) -> None:
    with Host(launcher=injected_bug.launcher(tmp_path, "node.daemon:Daemon.init")) as host:
        host.start()
        (tmp_path / "init").touch()
        with pytest.raises(Bug, match="internal error"):
            host.init()
        assert (
            wait_until("its metrics", lambda: injected_bug.counted(host.run / "metrics" / "coveyd.sock")) == 1
        )
        assert injected_bug.TRACEBACK_END in host.log()
        (tmp_path / "init").unlink()
        assert host.init().node_id
