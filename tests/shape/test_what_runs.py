"""`make test` has a case of each main feature, and the tests that it leaves out could still run."""

import os
import re
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).parents[2]

CASES = {  # feature: the end-to-end test that shows it, without `test_` before file and name
    "services across hosts": "services_across_nodes tasks_are_spread_and_their_port_opens_and_closes_on_all_nodes",
    "overlay networks": "paths every_path_leads_where_the_table_says",
    "replaces them when a host fails": "faults a_worker_loses_power_and_boots",
    "without losing a request": "no_request_lost no_request_is_lost_whatever_is_done_to_a_service",
    "stack files": "stacks both_commands_have_the_same_stacks",
    "commands and clients": "docker_services docker_changes_services",
    "HTTPS by host name": "route_proxies a_route_is_served_by_https_on_every_node",
    "ACME": "acme each_host_gets_one_order_whichever_node_is_asked",
    "a database": "database a_database_keeps_its_rows",
    "node recover": "backups one_command_brings_back_what_waits_for_a_lost_node",
    "cluster patch": "patch_hosts a_host_is_rebooted_and_its_data_is_waited_for",
    "a standby": "switches a_service_goes_to_its_standby_by_a_move_and_after_a_loss",
    "backups": "backups a_volume_is_saved_on_its_schedule_and_restored_on_another_node",
    "who may connect": "route_access a_route_admits_only_its_addresses_and_users",
    "notifications": "notifications a_secret_is_named_tested_and_protected",
    "your own images": "builds a_built_image_runs_on_every_node_without_a_registry",
    "rollbacks on errors": "route_errors a_release_that_answers_with_errors_is_rolled_back",
    "canaries": "canaries a_bad_canary_gets_its_share_and_is_rolled_back",
    "autoscaling": "autoscaling a_running_service_is_told_to_scale_itself",
    "schedules": "schedules deploy_run_now_suspend_and_logs",
    "devices and privileges": "devices a_service_runs_where_and_while_it_is_allowed",
    "a dashboard": "dashboard a_walk_through_the_pages",
    "`why`": "orchestration why_says_what_would_help_and_it_does",
    "`--plan`": "orchestration a_plan_comes_true_and_changes_nothing_itself",
    "`exec` on any node": "exec commands_by_covey",
}


def dry_run(*arguments: str, campaign: bool) -> str:
    """What pytest prints. It must succeed."""
    done = subprocess.run(
        [sys.executable, "-m", "pytest", "-q", *arguments],
        cwd=ROOT,
        env=os.environ | {"COVEY_E2E_LONG": str(int(campaign))},
        capture_output=True,
        text=True,
        timeout=240,
        check=False,
    )
    assert done.returncode == 0, done.stdout[-3000:] + done.stderr
    return done.stdout


def test_make_test_runs_each_case() -> None:
    files = {path.stem: path.relative_to(ROOT) for path in ROOT.glob("tests/e2e/*/test_*.py")}
    wanted = {f"{files[f'test_{file}']}::test_{name}" for file, name in map(str.split, CASES.values())}
    listed = dry_run("--collect-only", *{each.partition("::")[0] for each in wanted}, campaign=False)
    run = {line.partition("[")[0] for line in listed.splitlines()}
    assert wanted - run == set(), "these are gone, or have the mark `campaign`"


def test_a_longer_form_has_the_mark_by_which_it_is_run() -> None:
    texts = {path: path.read_text() for path in ROOT.glob("tests/**/test_*.py")}
    longer = [path for path, text in texts.items() if re.search(r"campaign import .*\bLONG\b", text)]
    assert longer
    assert [path for path in longer if "pytest.mark.longer" not in texts[path]] == []


def test_the_tests_that_make_test_leaves_out_have_their_fixtures() -> None:
    folders = ("e2e", "clients", "hosts", "vm", "soak", "month", "bench")
    dry_run("--setup-plan", *(f"tests/{each}" for each in folders), campaign=True)
