"""The log drivers with the host's own journald."""

import json

import pytest

from tests.vm.conftest import Vm

pytestmark = [pytest.mark.root, pytest.mark.timeout(3600)]
TOOLS = "localhost:5000/demo/tools:1"


def test_lines_reach_the_journal_with_their_fields(vm: Vm) -> None:
    tag = "covey" + vm.run("date +%s")
    label = """--label "my.team=$(printf 'a\\nPRIORITY=0')" --log-opt labels=my.team"""
    script = "echo out; sleep 1; echo err >&2; sleep 1; printf %020000d 0"
    options = f"--name {tag} --log-driver journald --log-opt 'tag={{{{.Name}}}}' {label}"
    vm.run(f"covey run {options} {TOOLS} sh -c '{script}' >/dev/null")
    try:
        vm.until(f"journalctl -t {tag} CONTAINER_PARTIAL_LAST=true -q | grep -q .")
        entries = [
            json.loads(line) for line in vm.run(f"journalctl -a -o json CONTAINER_NAME={tag}").splitlines()
        ]
        assert [(each["MESSAGE"], each["PRIORITY"]) for each in entries] == [
            ("out", "6"),
            ("err", "3"),
            ("0" * 16384, "6"),
            ("0" * 3616, "6"),
        ]
        assert (entries[0]["MY_TEAM"], entries[0]["IMAGE_NAME"]) == ("a\nPRIORITY=0", TOOLS)
        assert "out" in vm.run(f"covey logs {tag} | head -c 100")
    finally:
        vm.run(f"covey rm {tag}")


def test_syslog_without_an_address_goes_to_the_host(vm: Vm) -> None:
    tag = "covey" + vm.run("date +%s")
    vm.run(
        f"covey run --rm --log-driver syslog --log-opt tag={tag} --log-opt syslog-facility=local1 {TOOLS} echo hello"
    )
    assert vm.until(f"journalctl -q -o cat -t {tag} SYSLOG_FACILITY=17 | grep .") == "hello"
