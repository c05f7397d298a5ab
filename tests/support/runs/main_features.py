"""Of sim, integration and e2e, `make test` runs one case of each main feature. `make extended` runs the others."""

from pathlib import PurePath

CASES = {  # feature: its test in e2e or sim, without `test_` before file and name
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
    "the loss of a manager": "managers a_leaders_death_disturbs_no_container_and_loses_no_write",
    "secrets": "secrets a_secret_is_only_in_the_memory_of_its_containers",
    "cluster upgrade": "add_and_upgrade_hosts an_upgrade_takes_the_leader_last_and_names_what_it_skips",
    "Raft and orchestration, simulated": "simulation invariants_hold_under_faults",
    "an operator's commands, simulated": "operator the_promises_hold_whatever_the_operator_types",
    "releases, simulated": "releases stored_outcomes_are_true_while_leaders_change",
    "copies of volumes, simulated": "copies the_newest_copy_survives_and_the_advice_ends_on_it",
}


def case_of(node_id: str) -> str:
    """A test as `CASES` writes it."""
    file, _, name = node_id.partition("[")[0].partition("::")
    return f"{PurePath(file).stem.removeprefix('test_')} {name.removeprefix('test_')}"


def is_extended(node_id: str) -> bool:
    if node_id.startswith(("tests/sim/", "tests/e2e/")):
        return case_of(node_id) not in CASES.values()
    return node_id.startswith("tests/integration/")
