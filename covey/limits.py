"""The limits, timeouts and defaults that users can meet, and those on which two processes must agree.

Each name ends with its unit. Tuning (sizes of batches, pauses between retries) stands beside the code that uses it.
Where Docker Swarm has the same constant, its value is the default here unless a comment says why not.
The manual shows those that docs/reference/shown_limits.txt names.
"""

# --- names and sizes ---------------------------------------------------------------------------------
name_length_chars_max = 63  # length of a DNS label: service and network names become DNS names
alias_length_chars_max = 253  # of a DNS name
one_off_name_chars_max = 253  # of a single container, whose name need not be a DNS name
routes_max = 1_000  # in a cluster: a proxy has a fixed number of backends
route_path_chars_max = 256  # of the path prefix of a route
route_timeout_ns_max = 24 * 3_600 * 1_000_000_000  # of the option `timeout` of a route
route_hsts_ns = 365 * 24 * 3_600 * 1_000_000_000  # how long browsers insist on HTTPS, with `hsts=true`
route_hsts_ns_max = 2 * route_hsts_ns  # of the option `hsts` of a route
route_trusted_proxies_max = 256  # subnets of load balancers whose forwarded headers count
allow_from_subnets_max = 256  # of one service
route_deny_subnets_max = 256  # in the deny list of one service
route_rule_paths_max = 16  # that the deny list and the rate limits of one service name
route_rate_requests_max = 1_000_000  # of a rate limit
maintenance_message_chars_max = 1_000  # of the message that visitors get during a maintenance
maintenance_page_bytes_max = 16_384  # of the page that they get instead
maintenance_retry_after_s = 120  # the `Retry-After` of its answers
maintenance_forgotten_s = 2 * 3_600  # after this, a maintenance is a problem in the status
route_login_users_max = 100  # lines of the secret of a login
route_login_line_bytes_max = 1024  # of a user with the password
label_count_max = 256  # of one object
label_length_bytes_max = 4096  # of one label, with its key
spec_bytes_max = 512 * 1024  # of all settings of one service
service_ports_max = 20_000  # with ranges filled in; `spec_bytes_max` may allow as few as 8,000
secret_bytes_max = 500 * 1024  # as in Docker
variable_bytes_max = 128 * 1024  # with its name, or of one argument: the kernel takes no longer one
secret_variables_bytes_max = (
    1024 * 1024
)  # of all such secrets of a container: half of the kernel's usual limit
revoked_versions_max = 100  # of one secret or config: deploys recognize the data of so many
config_bytes_max = 1000 * 1024  # as in Docker
file_templates_max = 5_000  # in a secret or config
template_work_max = 50_000_000  # characters that a template of --format may handle
file_template_work_max = 20_000_000  # the same for a secret or config, which agents fill in
filled_file_bytes_max = 4 * 1024 * 1024  # of a secret or config, once its templates are filled in
filled_spec_chars_max = 8 * 1024 * 1024  # that templates fill into the variables and mounts of a container
memory_bytes_min = 4 * 1024 * 1024
nano_cpus_min = 1_000_000  # 0.001 of a CPU
replicas_max = 100_000
member_volumes_max = 10_000  # of a service: its replicas times its mounts that are named by the slot
generic_resource_count_max = 1_000_000  # of one kind, on a node or for a task
generic_resources_bytes_max = 4 * 1024  # for the names on one node, whose description is limited too
allowed_access_bytes_max = 1024  # for what the settings of a host allow, for the same reason
engine_labels_bytes_max = 2 * 1024  # for the labels in the settings of a host, for the same reason
health_check_ns_min = 1_000_000  # same as Docker: at most one check per millisecond

# --- the store ---------------------------------------------------------------------------------------
entry_bytes_max = 4 * 1024 * 1024 - 64 * 1024  # below gRPC's default message size, with room for a frame
feed_commits_kept = 4096  # by each manager, for readers that connect again
feed_changes_kept = 100_000  # changes of objects in those commits
log_entries_between_snapshots = 10_000
log_entries_kept_for_followers = 500
log_bytes_between_snapshots = 64 * 1024 * 1024  # a restart reads at most about twice this much
log_reserved_bytes = 8 * 1024 * 1024  # on a manager's disk, for each of the log's two files
snapshots_kept = 2  # if the newest one is corrupt, the one before is used
wait_applied_timeout_s = 10.0  # how long a read waits for this manager to catch up

# --- Raft --------------------------------------------------------------------------------------------
raft_tick_ms = 50
raft_heartbeat_ticks = 2
raft_election_ticks = 16  # 0.8 s without a heartbeat; each member then waits up to twice as long, at random
raft_silence_ticks_max = 200  # on a slow link that grows to ten round trips, and 10 s at most
raft_election_ticks_max = 400  # an election's own time grows with slow disks and failures, to 20 s at most
raft_pace_memory_ticks = 600  # a long round trip or a slow write is forgotten after 30 s
raft_uncommitted_bytes_max = 64 * 1024 * 1024  # above this, a leader refuses proposals
raft_read_timeout_s = 5.0  # a linearizable read survives an election; slow links and disks add to it
raft_snapshot_timeout_s = 600.0  # for each chunk of a snapshot; the whole may take longer
raft_removed_ids_max = 256  # how many removed managers are remembered, so that their messages are ignored

# --- the log in etcd ---------------------------------------------------------------------------------
etcd_lease_ttl_s = 3  # longer than most elections of etcd; with its defaults, etcd grants at least 2 s
etcd_request_timeout_s = 2.0
etcd_open_timeout_s = 15.0  # for a manager that starts; then it reads its settings again, and goes on trying
store_credential_bytes_max = 1024 * 1024
store_endpoints_max = 16

# --- gRPC --------------------------------------------------------------------------------------------
control_port = 2377
bootstrap_port = 2378
vxlan_port = 4789
docker_port = 2376  # of Docker's API with TLS, as in Docker
rpc_timeout_s = 30.0
rpc_bytes_per_extra_s = 30_000  # a large request has longer: a config of 900 kB has a minute
keepalive_period_ms = 10_000  # between two pings on a connection
keepalive_timeout_ms = 10_000  # for the answer to a ping, so a frozen server is noticed after 20 s
keepalive_behind_data_ms = 60_000  # the same for ports and uploads, whose pings may wait behind their data
upload_bytes_min = 32 * 1024  # from here on, a request is an upload, as streams of requests are
message_bytes_max = 64 * 1024 * 1024  # enough for all assignments, or a network table, of a large cluster
request_bytes_max = 16 * 1024 * 1024  # accepted by a server; its responses may be larger
status_message_chars_max = 4096  # gRPC sends error messages in a header, whose size is limited
connect_timeout_ms = 3_000
handshake_timeout_ms = 10_000
unix_path_bytes_max = 107

# --- sessions ----------------------------------------------------------------------------------------
heartbeat_period_ms = 1_000  # Swarm has 5 s; with 1 s, a dead node is detected after about 4.5 s
heartbeat_grace_periods = 3
heartbeat_margin_ms = 1_500  # in addition: after an outage of two periods, an agent has to connect again
check_in_timeout_s = 5.0  # for the call by which an agent with a silent session looks for the leader
relay_return_ms = 5_000  # how often an agent whose session is relayed tries the direct way
session_piece_bytes = 32 * 1024  # larger messages to agents are sent in pieces, each a sign of life
agent_restart_grace_ms = 15_000  # a host that closes its connection is alive; above `child_backoff_ms_max`
mass_silence_hold_ms = 60_000  # how long no task is replaced when most workers are silent at once
mass_silence_return_ms = 15_000  # and after one of them is back; agents come back over 8 s
mass_silence_hold_ms_max = 300_000  # for one node, however often others come and go
mass_silence_release_ms = (
    10_000  # after the hold: between two nodes (or 2 % of them) whose tasks are replaced
)
heartbeats_per_s_max = 500  # above this, managers make the heartbeat period longer
large_cluster_nodes = 50  # from here on, confirmations that nothing waits for travel with heartbeats
table_turns_per_s_max = (
    250  # messages that have only changes of tables; further changes merge while they wait
)
urgent_deltas_per_s_max = 2_500  # of tables that take an endpoint out of service, over all nodes
reconnects_per_s_max = 400  # agents of a large cluster spread their attempts to find a new leader
status_batch_ms = 20
status_batch_ms_max = 200  # on the leader, while many nodes report at once
withdrawal_wait_ms = 5_000  # how long a task that will stop waits for all nodes; agents restart in less
reconnect_backoff_ms_min = 100
reconnect_backoff_ms_max = 8_000
heartbeat_period_ms_min = 100
heartbeat_period_ms_max = 60_000
clock_offset_s_max = 10  # a node whose clock differs more from the cluster's has a condition
manager_answer_ms = 2_000  # how long an agent waits for a manager before it tries another one; then doubled
leader_answer_ms_max = 60_000  # how far that grows for a leader at which many agents wait for their turn
search_pause_ms_max = 4_000  # agents must find a new leader before it declares their nodes down
status_reports_in_flight_max = 16
status_report_tasks_max = 1_000
reported_number_max = 2**62  # what managers add to is cut to this, so that it stays within 64 bits
inspected_targets_bytes_max = 4 * 1024  # of the mounts that a task's status names; further ones are left out
copied_folder_bytes_max = (
    4 * 1024
)  # of the path that a volume is reported to be a copy of; Linux has no longer one
node_description_bytes_max = 8 * 1024  # without its conditions
node_conditions_max = 16  # that a node reports
node_condition_chars_max = 250  # of a cause, and of a remedy
conditions_shown_max = 6  # by `covey service why`, and in the `advice` of `covey cluster status`
problems_listed_max = 500  # in the answer to `covey cluster status`; the worst are kept
problem_restarts = 3  # failures in a slot, each after a longer run, that are a problem
problem_restarts_window_s = 900  # if they fall within this time
problem_event_shown_s = 86_400  # how long an automatic rollback, or a start without data, is a problem
problem_oom_shown_s = 3_600  # how long an OOM kill in a task that runs on is a problem
problem_root_expiry_days = 30  # the end of the root certificate is a problem this long before
node_route_faults_chars_max = 1_024  # of the failing routes that a node reports; some 25 routes
disk_slow_sync_ms = 1_000  # a disk is slow if several syncs in a row take this long
disk_nearly_full_percent = 90  # from here on, a node's disk is nearly full
disk_roomy_percent = 85  # and stays so until it is no fuller than this
disk_free_bytes_min = 1024 * 1024  # a node's disk is full if the agent cannot take this much of it
disk_free_again_bytes = 2 * 1024 * 1024  # and stays so until it can take this much
image_store_reserved_bytes = 4 * 1024 * 1024  # on the disk with the images, to remove some when it is full
agent_reserved_bytes = 2 * 1024 * 1024  # on a node's disk, for each of the two files of the agent's database

# --- membership of managers --------------------------------------------------------------------------
member_silent_ms_max = 1_500  # without a message for longer, a member counts as unreachable
membership_change_timeout_s = 10.0
join_dial_timeout_s = 5.0  # a host that joins must be reachable at its advertised address, as in Swarm
join_timeout_s = 30.0  # for one request to join: connecting back, and the changes it needs
leader_lost_ms = 5_000  # after this, a manager asks the others for the current members
forward_wait_s = 10.0  # how long a request waits for a leader; slow links and disks add to it
backup_frame_bytes_max = 8 * 1024 * 1024
passphrase_scrypt_cost = 17  # N = 2**17: each guess of a backup's passphrase takes 128 MiB and about 0.4 s
passphrase_scrypt_cost_max = 20  # of backups that are read

# --- the control API ---------------------------------------------------------------------------------
page_items_max = 500

# --- calls to nodes ----------------------------------------------------------------------------------
node_calls_max = 1_000  # in progress on one node: commands, copies, forwarded connections
manager_calls_max = 4_000  # held by one manager
viewer_share_percent = 50  # of these limits and the next, for one certificate of a viewer
viewers_share_percent = 75  # for all viewers together; the rest is kept for operators and managers
viewer_streams_total = (
    400  # at one manager, of logs, changes and lists; it limits only viewers, by their shares
)
node_call_data_bytes = 64 * 1024  # in one message of a forwarded port, or of a single container's output
node_call_requests_waiting = 2  # messages between an agent's connection and the operation that reads them
node_call_answer_s = 2.0  # for an agent to dial the manager that holds a call; then it is asked again
agent_starting_wait_s = (
    15.0  # how long a call waits for an agent to listen, and then to take over its containers
)
node_call_attempts = 5  # until the caller is told that the node does not answer

# --- images that the cluster keeps -------------------------------------------------------------------
cluster_image_copies = 3  # nodes that hold the blobs of an image
cluster_image_copies_min = 2  # of them have it before a load is acknowledged
cluster_image_grace_s = 60.0  # how long an image stays after nothing refers to it, or its load has died
cluster_image_holder_down_s = 30.0  # how long a holder may be down before another node gets a copy
cluster_image_check_s = 30.0  # how often holders check that they have their blobs, and remove the others
cluster_image_stall_s = 30.0  # how long a holder may send nothing; then the next one is asked
cluster_image_untagged_s = 86_400  # how long an image stays after another one took its last name
cluster_images_untagged_max = 500  # of such images; beyond that, the oldest go earlier
cluster_images_max = 2_000
cluster_image_names_max = 100  # of one image
cluster_image_record_bytes_max = (
    256 * 1024
)  # what the log has of one image: its labels and the digests of its layers

# --- images on nodes ---------------------------------------------------------------------------------
image_disk_high_percent = 85  # above this, unused images are removed; this and the next two as in Kubernetes
image_disk_low_percent = 80
image_age_min_ns = 120_000_000_000  # an image that was in use a moment ago may be needed again
image_collection_period_s = 300.0
blob_disk_free_bytes = 64 * 1024 * 1024  # a load leaves this much of a disk free, for the log and for tasks
blob_stall_s = 60.0  # a transfer of a layer between a client and a node fails if nothing moves for so long
image_document_bytes_max = 4 * 1024 * 1024  # of a manifest or a configuration in an archive; as in registries
build_cpu_weight = 10  # of a build on a manager; other cgroups have 100
build_memory_percent = 50  # of a manager's memory, for a build on it
build_disk_free_bytes = 2 * 1024 * 1024 * 1024  # a build on a manager is stopped when less is free
build_wait_s = 3_600.0  # how long a build waits for others on the same manager
build_session_wait_s = 30.0  # for the other calls and connections that belong to a build of buildx
build_client_wait_s = 300.0  # for buildx's next answer: a part of a file, a secret or a login
build_context_files_max = 1_000_000  # that buildx sends of one context
build_file_bytes_max = 16 * 1024 * 1024  # of a Dockerfile or a `.dockerignore`
build_variables_chars_max = 4 * 1024 * 1024  # of the variables of a stage, and of what they fill into a word
build_timeout_s = 14_400.0  # then a build on a manager is stopped
registry_logins_max = 100
registry_password_bytes_max = 16 * 1024  # identity tokens can have some thousands
ca_file_bytes_max = 1024 * 1024
disk_usage_timeout_s = 300.0  # for measuring containers and volumes, which may have many files

# --- containers of a node in Docker's API ------------------------------------------------------------
health_results_kept = 5  # of the checks of each container; same as Docker
node_events_kept = 256  # for `docker events --since`; same as Docker
node_events_waiting = 1_024  # for one reader; a slower one is cut off

# --- files, usage and ports of tasks -----------------------------------------------------------------
archive_message_bytes = 512 * 1024  # in one message of an archive, a layer or a command, at most
archive_header_bytes_max = 1024 * 1024  # for the name and the attributes of one file that is copied
archive_depth_max = 500  # folders within folders: each that is being copied is open
usage_period_ms_min = 200  # between two readings of what tasks use
usage_period_ms = 1_000  # of `covey stats` and Docker's API
usage_history_ns = 7 * 86_400 * 10**9  # how long a node keeps its usage history, by default
usage_history_range_s_max = 90 * 86_400  # of that setting, and of one request
usage_history_period_s = 15  # between two samples
usage_history_minutes_kept_s = 25 * 3_600  # older history has steps of ten minutes or more
usage_history_bytes_max = 50_000_000  # of its files on a node; the oldest of the short steps give way
usage_history_free_bytes_min = 100_000_000  # nothing is recorded on a disk with less
usage_history_points_max = 2_200  # in one series; a longer range gets longer steps
usage_history_services_max = 150  # a node lists so many with most CPU time, and so many with most memory
usage_history_answer_s = 15.0  # for a node to send its history
port_connect_s = 5.0  # for a program in a task to accept a forwarded connection
archive_pieces_max = 100_000  # of a sparse file; above that, it is copied whole

# --- orchestration -----------------------------------------------------------------------------------
restart_delay_ns = 5_000_000_000
restart_old_task_wait_ms = 60_000  # minimum; longer for a task that may take longer to stop
update_monitor_ns = 5_000_000_000
update_start_deadline_ns = 300_000_000_000  # a task that is not running by then has failed; Swarm waits on
missing_dependency_ms = (
    10_000  # how long tasks wait for a service that does not exist: it may be created next
)
drain_ns = 5_000_000_000  # how long the connections of a task that will stop may continue
linger_traefik_ns = 20_000_000_000  # Traefik polls every 15 s, and may put a change off for 2 s
linger_caddy_ns = 35_000_000_000  # caddy-docker-proxy polls every 30 s
linger_ns_max = 3_600_000_000_000
error_watch_ns = 60_000_000_000  # how long --update-max-errors watches by default
error_watch_ns_min = 30_000_000_000
error_watch_ns_max = 3_600_000_000_000
error_watch_extension_ms_max = 120_000  # for a dependency that is down, or errors that may yet persist
error_period_ms = 5_000  # a watch judges answers in periods of at least this length
error_period_requests_min = 10  # and with at least so many requests
error_periods_min = 4  # so many in a row must have too many errors
error_count_min = 10  # and so many errors together
error_crashes_min = 2  # after so many outages by crashes, all errors of a watch count together at once
error_recovery_ms = 15_000  # errors do not count for so long after a dependency was down
error_baseline_ms = 60_000  # the time before an update, with which its errors are compared
error_baseline_ms_max = 300_000  # the same, if there were few requests
autoscale_period_ms = 2_000  # between two samples of a task, and between two looks of the autoscaler
autoscale_window_ns = 300_000_000_000  # for how long a service must need fewer replicas before it shrinks
autoscale_warmup_ns = 15_000_000_000  # for how long a running task still counts as starting
job_runs_kept = 10  # of each scheduled job
scheduled_restarts = 2  # of a task in a run of a scheduled job, unless --restart-max-attempts says otherwise
placement_rules_max = 20  # services that --place names
scalings_kept = 10  # in the history of each revision
rebalance_moves_max = 3  # at a time in the cluster; a service and a node have one at a time
rebalance_moves_per_slot = 3  # in one run of rebalancing
rebalance_start_ms = 300_000  # a move is called off if its new task cannot take over by then
rebalance_wait_s = 900  # how long `covey cluster rebalance` waits for the next move to end
rebalance_moves_kept = 20  # the latest moves of a run, for the command that waits
rebalance_plan_moves_max = 200  # shown by `covey cluster rebalance --plan`
drain_deadline_ns = 60_000_000_000  # how long the tasks of a drained node may wait for replacements
data_wait_ns = 120_000_000_000  # how long a replica with `separate` volumes waits for their node, by default
restart_backoff_failures = 3  # quick failures in a row before the restart delay doubles each time
restart_backoff_ms_min = 1_000  # starting point for doubling if the restart delay is shorter
restart_backoff_ms_max = 300_000
restart_stable_ms = 10_000  # a task that ran for longer did not fail quickly
scheduler_failures_max = 5  # of one revision on one node within the window; then other nodes are preferred
scheduler_failure_window_ms = 300_000
endless_stop_grace_s = 365 * 86_400  # what `docker run --stop-timeout -1` waits for
stop_grace_ns = 10_000_000_000
task_history_per_slot = 5
failed_canary_kept_ms = 600_000  # with its log, after a rollback; the next update deletes it sooner
task_history_max = 1_000  # the largest value that can be set; -1 keeps all tasks, as in Swarm
job_history_slots_max = 1_000  # a larger job keeps one completed task per slot
revisions_kept_per_service = 10  # besides those that only scale or restart it
release_rollback_delay_ms = (
    2_000  # before --rollback-on-failure acts, so that the failed tasks' output is read
)
releases_kept_per_stack = 20  # and as many changes of images
update_monitor_margin_ms = 1_000  # a monitor period is longer than the delay between two slots by this much
orphan_after_ms = 24 * 3_600 * 1_000  # the tasks of a node that is down for so long are given up
reservation_margin_ms = 30_000  # a node that is back keeps its reserved VNIs and addresses at least this long
plan_steps_max = 5_000  # steps listed in one plan
store_copy_work_s = 20.0  # for a plan or an explanation, which then stops where it is; below `rpc_timeout_s`
store_copy_wait_s = 5.0  # for another plan or explanation to finish
explained_tasks_max = 200  # tasks with problems come first

# --- networks ----------------------------------------------------------------------------------------
vni_first = 4096
vni_last = (1 << 24) - 1
address_pool_default = "10.0.0.0/8"
subnet_prefix_length = 24
subnet_prefix_length_min = 8
subnet_prefix_length_ipv6 = 64  # of subnets taken from a pool
subnet_prefix_length_ipv6_min = 32
subnet_prefix_length_ipv6_max = 96  # the last 32 bits of an address are the number of the endpoint
subnets_per_network_max = 16
ingress_subnet_default = "10.255.0.0/16"
published_port_first = 30_000
published_port_last = 32_767
addresses_per_subnet_max = 1 << 20  # larger subnets are used up to this size
addresses_per_ipv6_subnet_max = 1 << 16  # in networks without IPv4, unless an ip-range asks for more
vxlan_overhead_bytes = 50
vxlan_overhead_ipv6_bytes = 70
tunnel_underlay_mtu_min = 1280 + 80  # IPv6 needs links of at least 1,280 bytes (RFC 8200)
wireguard_overhead_bytes = 80  # on an IPv6 underlay; 60 on IPv4
tunnel_port = 4793  # and the next one, because two generations of keys are in use during a rotation
tunnel_rotation_s = 12 * 3600
tunnel_rotation_s_min = 30  # two overlaps
tunnel_overlap_s = 15.0  # old keys are kept until they have been unused for this long
tunnel_probe_s = 12.0  # for a test packet to arrive; WireGuard retries after 5 s, so this allows two retries
tunnel_trial_s = (
    180.0  # that one step of a trial of tunnels may take; nodes end a trial that pauses for so long
)
encryption_switch_s = 30.0  # for a node to confirm that its networks have switched
tunnel_unreachable_s = 10.0  # a peer that has not responded for this long is reported
network_mtu_bytes_min = 576  # every host must accept this (RFC 791)
network_mtu_bytes_max = 65_535 - vxlan_overhead_bytes
ipv6_mtu_bytes_min = 1_280  # every link with IPv6 must accept this (RFC 8200, 5)
gateway_subnet_prefix_length_max = 24  # the smallest subnet of the bridge over which tasks reach the outside
gateway_route_prefix_length_min = 8  # a wider route, such as the default route, does not reserve a subnet
vxlan_unknown_senders_max = 16  # senders of forged VXLAN packets that are listed by address
dropped_sources_kept_s = 3_600.0  # how long the sources of dropped packets are listed after the last packet
gone_addresses_max = 256  # per network and family: addresses of ended tasks to which connections are refused
half_closed_s = 3_600  # how long a silent connection is remembered after one end has closed its sending side
neighbours_max = 65_536  # entries in the kernel's neighbour table, for all namespaces; its default is 1,024
health_requests_max = 64  # open at once on the health ports of a node; further connections are closed
health_request_bytes_max = 4 * 1024
health_request_timeout_s = 5.0
proxy_connections_max = 50_000  # of clients, to the proxy of one node; further ones wait
proxy_headers_timeout_s = 10  # for a client to send the headers of a request to a route
proxy_headers_bytes = 31_744  # of all headers of a request to a route, or of an answer
proxy_headers_max = 1_000  # how many headers these may be; by HTTP/2, each cookie counts as one
proxy_streams_max = 1_000  # open requests on one HTTP/2 connection to the proxy; further ones wait
proxy_unreachable_s = 15  # until the proxy gives up a quiet request at a node that it does not reach
proxy_refused_body_bytes = 16_384  # the proxy reads a body up to this size before it answers 429 or 503
proxy_rate_clients_max = 50_000  # that a node counts for each unit of rate limits; it forgets the idlest
proxy_log_bytes = 524_288  # of the last requests, and of the last errors, that each proxy keeps in memory
proxy_log_lines_per_s = 2_000  # that `covey route logs` gets from one node; more are only counted
proxy_errors_logged_max = 10  # errors of the proxy with one cause, in the node's log; more are only counted
proxy_errors_period_s = 60  # the period for which that holds
proxy_keep_alive_s = 120  # how long the proxy keeps an idle connection of a client
proxy_silence_s = 300  # how long a client or a task may send nothing during a request
proxy_websocket_silence_s = 3_600  # how long a WebSocket may be idle
proxy_update_check_s = 10.0  # how often a node checks whether HAProxy or its libraries were updated
proxy_update_delay_s_max = 60.0  # of the random delay before it then replaces the process
proxy_stop_s = 30  # for open requests, when the last route is removed or the proxy's ports change
node_interfaces_max = 64  # that a node reports
node_remarks_max = 10  # that a node reports about its networks
node_remark_chars_max = 300
node_broken_paths_max = 8  # that a node keeps probing and reports
path_probe_period_s = 1.0  # of a round of probes
path_probe_paths_per_round = 8  # besides the broken ones
path_probe_repeats = 3  # further rounds with the same result, before a path counts as broken
path_probe_vni = 4089  # below those of networks
restored_setting_shown_s = 3600.0  # how long a node reports that another program had changed a kernel setting
firewall_rules_max = 500  # read of a host's own firewall to see what it drops; one with more is not checked
network_check_s = 30.0  # how often a host is checked for anything that would break its networks

# --- audits, reports and logs ------------------------------------------------------------------------
log_repeat_s = 60.0  # how soon an error that keeps coming back is logged again
recent_log_bytes = 512 * 1024  # of each process, that its node keeps for `covey system report`
report_bytes_max = 32 * 1024 * 1024  # of the logs and settings of all nodes in one report, before compression
report_text_chars_max = 4 * 1024 * 1024  # of one file in a report
report_node_bytes_max = 1024 * 1024  # of those of one node; it must fit into the answer to an audit
audit_period_s = 600.0  # roughly how often a node audits itself, which takes a fraction of a second
audit_repeat_s = 130.0  # a periodic audit that finds problems on a node is repeated after this time
audits_at_once = 4  # requested audits on a leader or a node, including waiting ones
audit_settle_ms = 1_500  # a problem counts only if it still exists after this time
audit_table_wait_s = 10.0  # a node that has not applied a table after this time is reported
audit_node_s = 40.0  # for the whole audit of a node, including repairs
audit_wait_s = 45.0  # for a node to respond with its audit
audit_answer_bytes_max = 2 * 1024 * 1024
audit_findings_max = 500  # listed in one report; all of them are counted
audit_finding_chars_max = 300  # per problem
audit_remarks_max = 20
audit_tasks_max = 5_000  # per node, in its report

# --- identity ----------------------------------------------------------------------------------------
node_certificate_days = 90
node_certificate_backdate_hours = 1
root_certificate_backdate_days = (
    10 * 365
)  # so that a cluster that was created with a clock far ahead can go on
root_certificate_days = 20 * 365
root_days_left_min = 365  # of a root that people supply
root_expiry_note_days = 180  # `covey cluster status` says so this long before the root expires
root_file_bytes_max = 16 * 1024  # of --ca-cert, and of --ca-key
root_rotation_stalled_s = 300  # without progress; then the command stops waiting, and the rotation goes on
client_certificate_days = 365
pipeline_certificate_days = 90  # shorter, because a restore of the cluster brings back revoked ones
client_certificate_days_max = 10 * 365
client_certificates_max = 100  # of people, valid at the same time
operator_check_s = 1.0  # how long an open stream may outlast the client certificate that it was opened with
server_certificate_days = (
    30  # of the port for Docker's clients; renewed in time, and when the host's addresses change
)
server_names_max = 100
signing_request_bytes_max = 16 * 1024
hostname_length_chars_max = 255
user_chars_max = 64  # of the user name that a client sends
bootstrap_host_burst = 20  # a join takes two requests
bootstrap_host_requests_per_s = 2  # to join, from one address
bootstrap_burst = 400
bootstrap_requests_per_s = 100  # to join, from all addresses
join_wait_s = 1_200.0  # how long a join waits for these; enough for 1,000 hosts behind one address
bootstrap_request_bytes_max = 64 * 1024
bootstrap_streams_max = 8  # per connection
bootstrap_idle_ms = 10_000
bootstrap_connection_ms = 60_000
certificate_renewal_from_part = 0.5  # of the lifetime; at random, so that nodes do not renew all at once
certificate_renewal_to_part = 0.8

# --- coveyd ------------------------------------------------------------------------------------------
child_backoff_ms_min = 100
child_backoff_ms_max = 10_000
child_stop_ms = 10_000
manager_ready_ms = 20_000
manager_first_start_ms = 50_000  # how long a command waits for a manager that has not failed, as after a boot
processes_start_timeout_s = 600.0  # for `coveyd --wait`; a process that keeps ending fails it earlier
manager_starting_ms = 600_000  # on a slow host, while the first process of a new cluster's manager lives
manager_joined_ms = 60_000  # until a joining manager has the state and may vote, or a single manager leads
demotion_timeout_s = 60.0
events_reconnect_s = 60.0  # how long `covey events` waits for a manager to come back
logs_reconnect_s = 60.0  # how long `service logs --follow` waits for a manager and a leader to come back
status_timeout_s = 5.0  # a manager answers from memory, and asks the leader at most once
stop_tasks_timeout_s = 600  # tasks choose their own grace periods

# --- the gateway -------------------------------------------------------------------------------------
gateway_read_timeout_s = 28.0  # above a manager's longest wait for a majority; on a LAN that ends after 5 s
gateway_query_bytes_max = 256 * 1024  # clients put the ids of all services that they ask for into one line
gateway_body_bytes_max = 4 * 1024 * 1024  # the data of a config is a third larger in JSON
gateway_body_timeout_s = 30.0
gateway_unstarted_s = 600.0  # then a container of `docker create --rm` that nobody has started is removed
gateway_network_removal_s = 60.0  # how long a new network waits for the end of one with its name

# --- metrics -----------------------------------------------------------------------------------------
metrics_port = 9323  # as in Docker
metrics_process_timeout_s = 1.0  # a process that has not answered by then counts as down in this scrape
metrics_process_bytes_max = 64 * 1024 * 1024  # of the metrics of one process
metrics_request_bytes_max = 16 * 1024  # sent by a scraper
metrics_send_s = 10.0  # how long a scraper may take, from its request until it has read the page
metrics_scrapes_max = 16  # connections at the same time; further ones are closed
metrics_conditions_max = 500  # conditions of nodes that have a series of their own
metrics_services_max = 1_000  # that have metrics of their own; the oldest ones

# --- containers --------------------------------------------------------------------------------------
container_log_bytes_max = 10 * 1024 * 1024  # per file
container_log_files = 3  # Docker keeps one log of unlimited size, which can fill the disk
container_log_bytes_min = 64 * 1024  # smaller files would be replaced faster than the agent can keep them
container_log_files_max = 100
container_create_timeout_s = 60.0
seccomp_profile_chars_max = 64 * 1024  # Docker's own has 12,000
user_namespace_ids = 250_000_000  # users and groups in a user namespace have lower numbers
volume_mount_timeout_s = 30.0  # how long a file server may take to answer
volume_unmount_timeout_s = 10.0  # the agent waits no longer; the kernel goes on
container_log_overrun = 4  # how many times its size limit a log may reach while no agent rotates it
log_message_bytes_max = 16 * 1024  # log drivers send a longer line in parts, as Docker's do
log_tag_chars_max = 1024  # a longer tag is cut
log_collector_timeout_s = 60.0  # a connection to a log collector that makes no progress is made anew
log_collector_down_s = 10.0  # a log collector that takes nothing for this long is a condition of the node
log_removed_keep_s = 60.0  # how long the rest of a removed task's log is still offered to its collector
log_shutdown_wait_s = 3.0  # the same when a host stops, or leaves its cluster
image_pull_stall_s = (
    300.0  # how long a registry may send nothing during a pull; a pull that advances has no limit
)
image_mirror_stall_s = 60.0  # the same for a mirror; then the next source is asked
image_unpack_timeout_s = (
    1800.0  # how long a pull may unpack layers, or wait for others that do, without downloading
)
image_check_period_s = 86_400  # how often the leader asks registries whether tags have newer images
image_query_timeout_s = 30.0
image_platforms_max = 64  # an image with more platforms is treated as suitable for all
image_resolve_timeout_s = 10.0  # part of a request, which ends after `rpc_timeout_s`
image_pulls_at_once = 3
image_pull_failures_before_pause = 3  # of one image on one node, after its manifest has arrived
image_pull_pause_ms_min = 10_000  # doubles with each further failure
image_pull_pause_ms_max = 1_800_000
exec_output_bytes_max = 4096  # of the output of a command in a container; same as Docker for health checks

# --- commands that people run in containers ----------------------------------------------------------
ps_timeout_s = 10.0
exec_unstarted_max = 1_000  # that Docker's clients have created on a node, and not started
exec_unstarted_s = 300.0  # after which they are forgotten
exec_ended_s = 300.0  # how long clients may ask how a command has ended
exec_background_output_s = 2.0  # after the end of a `docker exec`, for the output of its background processes

# --- volumes -----------------------------------------------------------------------------------------
volume_stall_s = 120.0  # how long the files of a volume may give or take nothing during a backup or restore
volume_work_timeout_s = 3600.0  # to write a restored volume to the disk, or to delete the files of one
trash_retention_ns = 7 * 86_400 * 10**9  # how long removed and replaced data is kept, by default
trash_reported_max = 500  # entries with the files of named volumes that the managers know of each node
trash_entries_per_kind_max = 200  # in the trash of one node; named volumes have no limit
node_volume_labels_bytes_max = 4 * 1024 * 1024  # of all volumes of a node, which one answer lists
volume_option_bytes_max = 8192  # twice what the kernel takes as a path, or as the options of a mount
volume_size_timeout_s = 60.0  # to measure volumes; those that take longer have no size
volumes_reported_max = (
    10_000  # of one node that the managers know; of more, anonymous and unused ones are left out
)
database_scan_delay_ms = 2_000  # after a task's start, until its volumes are first searched for a database
database_scan_period_ms = 60_000  # the longest interval between these searches
database_scan_wait_ms = (
    30_000  # how long a task waits for the search of one that mounts other volumes and folders
)
database_files_ms = (
    4_000  # how long a server's process may take to create its files; a second server waits for that
)
database_start_ms = (
    120_000  # how long the second server waits at most, if neither that process nor files appear
)
database_scan_depth = 3  # how many directories below a mount point they look
volume_scan_period_s = 30.0  # how soon the managers learn of files that were copied into a volume by hand
volume_stamp_period_s = 60.0  # while a task can write to a volume; a disk that is no older is not noticed
write_scan_period_s = 10.0  # how often a node looks whether a task has begun to write to a volume or folder
write_scan_entries_max = 5_000  # one with more files counts as written
write_scan_s = 2.0  # and so does one whose scan takes longer
write_scan_wait_s = 5.0  # for all scans of a task, even if a disk hangs
volume_report_wait_s = 120.0  # how long a command waits for a node to report a restored or removed volume
volume_move_lease_ms = 20_000  # a move is called off if its command is silent for so long
copy_moments_apart_ns = 2_000_000_000  # of two copies without stamps that are closer, neither counts as newer
volume_forks_max = 32  # the restores, switches after a loss and empty starts that a volume remembers
ended_series_max = 1_000  # series without new backups whose newest backup the managers remember
standby_interval_ns = 10_000_000_000  # between two snapshots for a standby, by default
standby_interval_ns_min = 1_000_000_000  # the shortest interval that --standby takes
standby_interval_ns_max = 3_600_000_000_000  # the longest one
standby_late_intervals = 3  # a standby is late if its lag is longer than so many intervals
standby_late_ns_min = 60_000_000_000  # and longer than this
standby_obstacle_ms = 600_000  # another node gets a standby whose node has been down or unfit for so long
standby_drain_wait_s = 900.0  # how long a drain with --move-volumes waits for the new standbys
standby_whole_copies_at_once = 2  # that the leader carries
standby_differences_at_once = 8  # that it carries beside those
standby_stall_s = 120.0  # a call for a standby fails if nothing moves for so long
standby_first_snapshot_s = 900.0  # the same for taking a snapshot, which may first have to copy the volume
switch_outcomes_kept = 64  # of earlier switches after a loss, when new ones are requested
standby_freeze_s = 10.0  # how long a task with several volumes may be frozen for their snapshot
standby_unfit_retry_s = 900.0  # until a snapshot that did not fit is sent again, unless there is more room
standby_free_percent = 10  # with less of its disk free, a node takes and receives no snapshots
standby_free_bytes_max = 5 * 1024**3  # on a large disk, this much is enough
standby_freeing_s = (
    5.0  # snapshots also give way if the disk would be full so soon, at the present rate of writing
)
standby_sizes_period_s = 600.0  # at least, until a node measures its volumes with a standby again
standby_time_written_s = 600.0  # how long the time of an unchanged standby may be only in its node's memory
volume_node_answer_s = 15.0  # for one node to answer; the others do not wait for it

# --- tasks -------------------------------------------------------------------------------------------
one_off_lease_ms = 20_000  # a task of `covey run --rm` is removed if its caller is silent for so long
one_off_change_s = 20.0  # then a change of networks or limits that its node has not applied is taken back
one_off_files_wait_s = 30.0  # how long a start or a copy waits for another copy into the same container
one_off_logs_max = 1_000  # the runs of a single container whose logs are kept, within its log's size limit
one_off_pause_s = 10.0  # how long its processes may take to freeze
one_off_placement_s = 5.0  # how long `covey run` waits while no node can take its task
one_off_reconnect_s = 60.0  # how long `covey run` waits for a manager, or for the node of its task, to return
task_retry_delay_ms = 1_000  # after a temporary error, as in Swarm's agent
task_attempts_max = 10
task_action_timeout_s = 120.0
start_hold_s = 20.0  # a new task waits this long at most for the files of `covey compose watch`
file_piece_bytes = 64 * 1024  # nodes fetch secrets and configs in such pieces
file_fetch_timeout_s = 10.0  # for one piece from one manager; then the next one is asked
starvation_check_s = 5.0  # how often a node checks its containers for OOM kills and CPU throttling
throttled_percent_min = 25  # of the scheduler's periods between two checks, for a task to count as throttled
throttled_shown_s = 60  # how long it then counts as throttled
task_error_chars_max = 1_024
task_listen_wait_ms = 60_000  # then a task without a health check is ready, although it does not listen
open_ports_shown_max = 10  # of a task whose routed or published port is closed
health_interval_ns = 30_000_000_000
health_timeout_ns = 30_000_000_000
health_start_interval_ns = 5_000_000_000
health_retries = 3
health_pause_ms_min = 200  # between two checks of a container; each takes about 30 ms of CPU time
health_failure_chars_max = 400  # of the end of a failed check's output, in the status of its task
health_duration_ms_max = 7 * 24 * 3_600 * 1_000  # limit for the values that an image sets
container_log_record_bytes_max = 1024 * 1024  # a longer line is sent in parts
container_log_batch_bytes = 1024 * 1024  # of text in one message

# --- other programs ----------------------------------------------------------------------------------
program_output_bytes_max = 16 * 1024 * 1024
program_error_chars_max = 600

# --- DNS ---------------------------------------------------------------------------------------------
dns_address = "127.0.0.11"  # where containers send DNS queries, as in Docker
dns_ttl_vip_s = 600  # same as Docker; a virtual IP does not change while its service exists
dns_ttl_tasks_s = 1  # Docker has 600 here too, so its clients often use addresses of stopped tasks
dns_udp_bytes = 4096  # largest datagram; it never leaves the container's loopback interface
dns_query_bytes_max = 4_096  # real queries are below 600 bytes; parsing a long hostile one would delay others
dns_query_records_max = 4  # after the question: an OPT record and a signature; nobody needs more
dns_upstreams_max = 3
dns_upstream_timeout_ms = 4_000
dns_forwards_max = 1_024  # queries of one node that wait for an outside name server
dns_forwards_per_container_max = 192
dns_tcp_connections_per_container_max = 32
dns_tcp_connections_max = 1_024  # for all containers; each one is a file descriptor of the DNS process
dns_tcp_idle_ms = 10_000  # for a query to arrive, and for its response to be read
dns_dropped_listed_max = 3  # containers that sent invalid queries; the others are only counted

# --- the command line --------------------------------------------------------------------------------
failover_timeout_s = 5.0  # how long a client retries while a new leader is elected
role_change_timeout_s = 120.0  # then `covey node promote` returns, and the change continues in the background
membership_timeout_s = 120.0  # init, join and leave wait for keys, managers and containers
converge_stable_ms = 2_000  # how long all tasks must run before a service has converged; Docker waits 5 s
converge_timeout_s = 900.0  # then the command returns, and the operation continues in the background
converge_quick_ends = 5  # after this many quick failures in a row, waiting longer does not help
converge_unhealthy_s = 30.0  # plus two health intervals; then a command fails for a task that stays unhealthy
converge_data_wait_s = 8.0  # then a command fails if a task waits for its data without a time limit
converge_server_wait_s = 15.0  # then a command fails if a task waits for the files of another database server
converge_route_wait_s = 15.0  # then an update fails if running tasks lack the port of a new route
converge_stop_margin_s = 120.0  # in addition to the grace period and drain time of a service that will stop
failure_output_lines = 10  # of a failed task, shown by commands that wait and by `service why`
failure_output_line_bytes = 1_000  # a longer one of these lines is cut in the middle
failure_output_wait_s = 1.9  # how long these commands wait for the lines
converge_reconnect_s = 10.0  # how long a manager may be unavailable while it restarts
conflict_retries_max = 10  # how often a command reads, changes and writes again after a conflict
conflict_retry_ms = 50
ssh_connect_timeout_s = 10
ssh_login_timeout_s = 120.0  # ssh may ask for a password
ssh_idle_timeout_s = 3_600  # how long commands that log in to several hosts keep an unused connection
ssh_retry_pause_s = 10.0  # before they try again to log in to a host
host_apt_lock_timeout_s = 600  # for another apt to end, as at the first boot of a cloud's host
folder_listing_timeout_s = 120.0  # for a node to list the folders that an imported service binds
host_build_memory_bytes = 300 * 1024 * 1024  # that must be free on a host that builds the package
host_build_disk_bytes = 1024 * 1024 * 1024  # that must be free in its /var/tmp
host_build_timeout_s = 3_600.0  # for that build, with its downloads
host_install_timeout_s = 1_800.0  # to copy the package to a host and install it, or to install its updates
host_reboot_timeout_s = (
    900.0  # for each wait of `cluster patch`, as for a host's return; `--timeout` changes it
)
host_return_timeout_s = 300.0  # until a host that was added or upgraded is ready; `--timeout` changes it
volume_disk_bytes_min = 1024 * 1024 * 1024  # of the file that `node add --btrfs` makes
text_file_bytes_max = 1024 * 1024  # of env files, seccomp profiles and coveyd.toml
credential_helper_timeout_s = 60.0  # some ask for a passphrase

# --- the dashboard -----------------------------------------------------------------------------------
dashboard_status_interval_s = (
    2.0  # how often the manager is asked for the quorum, and whether it still answers
)
dashboard_rest_s = 0.2  # an open page is made again at most this often
dashboard_explain_s = 2.0  # how long a page waits for an explanation; then it comes without
dashboard_usage_s = 300  # how far plots reach back
dashboard_log_lines = 2_000  # that a page keeps
dashboard_log_line_bytes = 4_096  # a page shows so much of a line
dashboard_log_searched_line_bytes = 1024 * 1024  # a search reads, and a download has, so much of a line
dashboard_page_rows = 100  # of a list; the others are on further pages
dashboard_overview_services = 6  # with problems, that the first page explains
dashboard_map_nodes = 36  # on one page of the map
dashboard_map_tasks = 24  # of one node on the map
dashboard_map_cells = 1_200  # nodes in the map's summary of a larger cluster

# --- certificates for routes -------------------------------------------------------------------------
route_certificate_days = 90  # of those that the cluster's root for routes signs
route_certificate_bytes_max = 28 * 1024  # of a chain with its key
route_certificate_warning_days = 14  # before the end of one that nothing renews
acme_call_timeout_s = 25.0  # for all requests of one step of an order; below `rpc_timeout_s`
acme_order_timeout_s = 3_600  # then an order that the CA has not finished has failed
acme_retry_minutes = (1, 3, 10, 30, 60, 120, 360)  # after failures in a row; the last repeats
acme_dns_removals_awaited = 3  # after so many have failed, the record is a problem, and its secret may go
acme_dns_removals_max = 175  # attempts to remove a record, which take a week
acme_orders_burst = 100  # of the whole cluster
acme_order_interval_s = 60  # between orders, once the burst is used up

# --- address records in DNS --------------------------------------------------------------------------
dns_names_max = 10  # whose records the leader keeps; others can be CNAMEs of these
dns_addresses_max = 32  # of each family, without those of lost nodes; further nodes are not published
dns_ttl_s = 60  # of the records, unless their zone or its provider needs another
dns_withdraw_ms = 30_000  # a node is down for so long before its addresses are removed
dns_return_ms = 120_000  # and healthy for so long before they are added again
dns_check_ms = 30_000  # between two queries of the name servers, while the records are right
dns_write_test_ms = 86_400_000  # between two tests that the provider takes changes
dns_late_call_ms = 600_000  # a former address is remembered for so long, in case a late call adds it again
dns_probe_timeout_s = 3.0  # for a node to reach `/covey-health` on another

# --- scheduled backups -------------------------------------------------------------------------------
backup_time_limit_ns = 6 * 3_600 * 10**9  # of an attempt, unless the service has its own
backup_overdue_ns = 15 * 60 * 10**9  # after a due time without a good backup
backup_retry_first_ms = 10_000  # after a failed attempt; it doubles with each failure in a row
backup_retry_most_ms = 900_000
backups_per_node = 2  # at the same time
backups_at_once = 8  # in the cluster
backup_stall_s = 300.0  # in which restic takes or gives no data
backup_command_timeout_s = 120.0  # for a call of restic that moves no data
backup_check_timeout_s = 25.0  # for the check of a destination; below `rpc_timeout_s`
backup_prune_timeout_s = 3 * 3_600.0
backup_protected_s = 30 * 86_400  # how long the last backup before a restore or a shrinking stays
backup_by_hand_kept_s = 86_400  # for so long, only keep-last removes a backup that was made by hand
backup_shrinking_bytes_min = 1_000_000  # a smaller backup may shrink without notice
backup_structure_period_s = 86_400  # between two checks of a series
backup_data_period_s = 7 * 86_400  # between two checks that also read data
backup_data_read_bytes = 500 * 1024 * 1024  # of one such check, chosen at random
backup_series_check_timeout_s = 600.0  # of a check; backups of its series wait for it
backup_unchecked_s = 3 * 86_400  # a series whose checks fail for so long is a problem
backup_freeze_s = 10.0  # how long a task may be frozen for a copy of its database
backup_database_ready_s = 300  # for a database that has just started, until it takes a dump
backup_task_start_s = 600.0  # for the task that a dump is loaded into, until it runs and is healthy
backup_reason_chars_max = 300  # of restic's or a command's own words in an error
backup_password_chars_advised = 16

# --- notifications -----------------------------------------------------------------------------------
notify_after_s = 60  # how long a problem must last, or be gone, before that is sent; `--notify-after`
notify_repeat_s = 43_200  # then a problem that lasts is sent again
notify_heartbeat_s = 60  # between the calls of a heartbeat URL
notify_timeout_s = 20.0  # for one delivery; below `rpc_timeout_s`
notify_receivers_max = 10  # URLs in the secret
notify_problems_max = 2_000  # that a receiver is told of at a time; half of them may be warnings
notify_body_chars_max = 1_700  # with the title, less than the 2,000 that Discord takes

# --- stack files -------------------------------------------------------------------------------------
stack_file_bytes_max = 16 * 1024 * 1024  # 10,000 services have about 5 MB
stack_files_max = 200  # that one stack reads: with `-c`, `include` and `extends`
stack_includes_max = 1_000  # a file counts each time that it is included
stack_chain_max = 100  # of services that extend each other, and of files that include each other
stack_depth_max = 64  # of lists and maps in each other
stack_values_max = 1_000_000  # with aliases, `include`, `extends`, env files and ranges of ports filled in
stack_chars_max = 32 * 1024 * 1024  # of these values, and of the files that a stack reads
stack_key_chars_max = 4096  # of one key in a stack file
stack_services_max = 10_000
stack_variables_depth_max = 16  # of defaults in defaults: ${A:-${B:-c}}
stack_variables_chars_max = 16 * 1024 * 1024  # that variables fill into stack files, or into one `.env`
stack_problems_shown_max = 50
stack_problem_chars_max = 500
