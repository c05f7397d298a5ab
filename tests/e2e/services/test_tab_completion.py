"""A real bash completes the names of a real cluster."""

import os
import sys
from functools import partial
from pathlib import Path

import pytest

from tests.support.clusters.dev_cluster import DevCluster
from tests.support.commands.terminal_session import TerminalSession, in_terminal

pytestmark = [pytest.mark.root, pytest.mark.timeout(300)]


def completes(bash: TerminalSession, typed: str, added: str) -> bool:
    """Press Tab, and have the line printed instead of run."""
    bash.type(f"{typed}\t\x01printf '<%s>' \x05 end\n")
    return f"<{typed.split()[-1]}{added}>" in bash.expect("<end>")


def test_bash_completes_services_nodes_and_one_off_tasks(dev: DevCluster) -> None:
    dev.covey("service", "create", "-d", "--name", "website", "--replicas", "0", f"{dev.web}:1")
    dev.covey("run", "--name", "errand", dev.tools, "true")
    environment = {
        "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}",
        "HISTFILE": "",
        "INPUTRC": os.devnull,
    }
    covey = f"covey -H unix://{dev.paths.socket('m1')}"
    with in_terminal(["bash", "--norc", "-i"], environment) as bash:
        bash.type("source <(covey completion bash)\n")
        for typed, added in (("service logs we", "bsite"), ("volume ls --node=m", "1"), ("rm er", "rand")):
            # On a busy machine, one attempt may run into the time limit.
            dev.until(f"{typed}{added}", partial(completes, bash, f"{covey} {typed}", added))
    dev.covey("rm", "errand")
