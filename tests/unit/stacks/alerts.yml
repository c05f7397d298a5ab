# Each alert fires when its fault has lasted, and ends when it is mended: `promtool test rules`.
# `1x9` is 1, and then 9 times the same, a minute each.
rule_files: [../../../deploy/monitoring/rules.yml]
evaluation_interval: 1m

tests:
  - name: A service lacks a task for ten minutes; two managers say so, and it is one alert.
    interval: 1m
    input_series:
      - {series: 'covey_manager_has_leader{instance="m1"}', values: 1x40}
      - {series: 'covey_service_tasks_desired{service="web", instance="m1"}', values: 3x40}
      - {series: 'covey_service_tasks_running{service="web", instance="m1"}', values: 3x9 2x9 3x20}
      - {series: 'covey_service_tasks_desired{service="web", instance="m2"}', values: 3x40}
      - {series: 'covey_service_tasks_running{service="web", instance="m2"}', values: 3x9 2x9 3x20}
    promql_expr_test:
      - {expr: &firing 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 14m}
      - {expr: *firing, eval_time: 16m, exp_samples: [{labels: '{alertname="CoveyServiceBelowDesired"}', value: 1}]}
      - {expr: *firing, eval_time: 21m}

  - name: A task fails every few minutes. Its failures stay listed after it has been mended.
    interval: 1m
    input_series:
      - {series: 'covey_manager_has_leader{instance="m1"}', values: 1x60}
      - {series: 'covey_service_tasks_desired{service="web", instance="m1"}', values: 1x60}
      - {series: 'covey_service_tasks_running{service="web", instance="m1"}', values: 1 0 1 1 0 1 1 0 1 1 0 1 1 0 1 1 0 1 1 0 1x40}
      - {series: 'covey_service_tasks{service="web", state="failed", instance="m1"}', values: 0 1 1 1 2 2 2 3 3 3 4 4 4 5x47}
    promql_expr_test:
      - {expr: *firing, eval_time: 16m}
      - {expr: *firing, eval_time: 18m, exp_samples: [{labels: '{alertname="CoveyCrashLoop"}', value: 1}]}
      - {expr: *firing, eval_time: 26m}

  - name: No node can take a task, until there is one.
    interval: 1m
    input_series:
      - {series: 'covey_manager_has_leader{instance="m1"}', values: 1x40}
      - {series: 'covey_service_tasks{service="web", state="pending", instance="m1"}', values: 2x9 _x30}
    promql_expr_test:
      - {expr: *firing, eval_time: 4m}
      - {expr: *firing, eval_time: 6m, exp_samples: [{labels: '{alertname="CoveyTasksPending"}', value: 1}]}
      - {expr: *firing, eval_time: 20m}

  - name: A task waits for its data and starts empty; later the old copy is removed.
    interval: 1m
    input_series:
      - {series: 'covey_manager_has_leader{instance="m1"}', values: 1x60}
      - {series: 'covey_service_tasks_awaiting_data{service="db", volume="data", node="w1", instance="m1"}', values: 1x3 stale}
      - {series: 'covey_service_data_left_behind{service="db", volume="data", node="w1", instance="m1"}', values: _x4 1x30 stale}
    promql_expr_test:
      - {expr: *firing, eval_time: 0m}
      - {expr: *firing, eval_time: 2m, exp_samples: [{labels: '{alertname="CoveyTaskWaitsForData"}', value: 1}]}
      - {expr: *firing, eval_time: 30m, exp_samples: [{labels: '{alertname="CoveyDataLeftBehind"}', value: 1}]}
      - {expr: *firing, eval_time: 37m}

  - name: One update pauses and is continued; another one takes two hours.
    interval: 1m
    input_series:
      - {series: 'covey_manager_has_leader{instance="m1"}', values: 1x200}
      - {series: 'covey_service_rollout{service="web", state="paused", instance="m1"}', values: 1x9 _x190}
      - {series: 'covey_service_rollout{service="db", state="updating", instance="m1"}', values: 1x120 _x80}
      - {series: 'covey_service_rollout{service="db", state="completed", instance="m1"}', values: _x120 1x80}
    promql_expr_test:
      - {expr: *firing, eval_time: 2m, exp_samples: [{labels: '{alertname="CoveyRolloutPaused"}', value: 1}]}
      - {expr: *firing, eval_time: 59m}
      - {expr: *firing, eval_time: 61m, exp_samples: [{labels: '{alertname="CoveyRolloutStuck"}', value: 1}]}
      - {expr: *firing, eval_time: 130m}

  - name: Of three managers, one falls silent, then another; both come back. Only the leader hears them.
    interval: 1m
    input_series:
      - {series: 'covey_manager_members{instance="m1"}', values: 3x40}
      - {series: 'covey_manager_members{instance="m2"}', values: 3x40}
      - {series: 'covey_manager_has_leader{instance="m1"}', values: 1x9 0x9 1x20}
      - {series: 'covey_raft_member_silent_seconds{node_id="m2", instance="m1"}', values: 0x9 _x9 0x20}
      - {series: 'covey_raft_member_silent_seconds{node_id="m3", instance="m1"}', values: 0 0 60+60x7 _x9 0x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 1m}
      - {expr: *firing, eval_time: 5m, exp_samples: [{labels: '{alertname="CoveyQuorumAtRisk"}', value: 1}]}
      - {expr: *firing, eval_time: 18m, exp_samples: [{labels: '{alertname="CoveyQuorumLost"}', value: 1}]}
      - {expr: *firing, eval_time: 22m}

  - name: Of five managers, one may be lost.
    interval: 1m
    input_series:
      - {series: 'covey_manager_has_leader{instance="m1"}', values: 1x9}
      - {series: 'covey_manager_members{instance="m1"}', values: 5x9}
      - {series: 'covey_raft_member_silent_seconds{node_id="m2", instance="m1"}', values: 0x9}
      - {series: 'covey_raft_member_silent_seconds{node_id="m3", instance="m1"}', values: 0x9}
      - {series: 'covey_raft_member_silent_seconds{node_id="m4", instance="m1"}', values: 0x9}
      - {series: 'covey_raft_member_silent_seconds{node_id="m5", instance="m1"}', values: 60+60x9}
    promql_expr_test: [{expr: *firing, eval_time: 8m}]

  - name: No manager gives any metrics.
    interval: 1m
    input_series: [{series: 'up{instance="m1"}', values: 0x9}]
    promql_expr_test:
      - {expr: *firing, eval_time: 2m, exp_samples: [{labels: '{alertname="CoveyQuorumLost"}', value: 1}]}

  - name: A node is down, and comes back.
    interval: 1m
    input_series:
      - {series: 'covey_manager_has_leader{instance="m1"}', values: 1x20}
      - {series: 'swarm_manager_nodes{state="ready", instance="m1"}', values: 3x20}
      - {series: 'swarm_manager_nodes{state="down", instance="m1"}', values: 0 0 1x7 0x10}
    promql_expr_test:
      - {expr: *firing, eval_time: 1m}
      - {expr: *firing, eval_time: 4m, exp_samples: [{labels: '{alertname="CoveyNodeDown"}', value: 1}]}
      - {expr: *firing, eval_time: 12m}

  - name: A certificate is valid for seven days and an hour, and is renewed two hours later. A host in no cluster has none.
    interval: 1m
    input_series:
      - {series: 'covey_manager_has_leader{instance="m1"}', values: 1x200}
      - {series: 'covey_node_certificate_expiry_timestamp_seconds{instance="w1"}', values: 608400x120 7776000x60}
      - {series: 'covey_node_certificate_expiry_timestamp_seconds{instance="w2"}', values: 0x200}
      - {series: 'covey_node_info{node="w1", instance="w1"}', values: 1x200}
      - {series: 'covey_node_info{node="w2", instance="w2"}', values: 1x200}
    promql_expr_test:
      - {expr: *firing, eval_time: 60m}
      - {expr: *firing, eval_time: 80m, exp_samples: [{labels: '{alertname="CoveyCertificateExpiring"}', value: 1}]}
      - {expr: *firing, eval_time: 125m}

  - name: A disk fills up, and is cleaned.
    interval: 1m
    input_series:
      - {series: 'covey_manager_has_leader{instance="m1"}', values: 1x40}
      - {series: 'covey_node_info{node="w1", instance="w1"}', values: 1x40}
      - {series: 'covey_node_disk_size_bytes{instance="w1"}', values: 100x40}
      - {series: 'covey_node_disk_free_bytes{instance="w1"}', values: 12 11 9x18 30x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 10m}
      - {expr: *firing, eval_time: 14m, exp_samples: [{labels: '{alertname="CoveyDiskNearlyFull"}', value: 1}]}
      - {expr: *firing, eval_time: 22m}

  - name: An audit finds something, and the next ones do not.
    interval: 1m
    input_series:
      - {series: 'covey_manager_has_leader{instance="m1"}', values: 1x60}
      - {series: 'covey_audit_findings{kind="route", instance="m1"}', values: 2x20 _x40}
    promql_expr_test:
      - {expr: *firing, eval_time: 10m}
      - {expr: *firing, eval_time: 16m, exp_samples: [{labels: '{alertname="CoveyAuditFinding"}', value: 1}]}
      - {expr: *firing, eval_time: 30m}

  - name: The disk of a manager refuses writes for ten minutes.
    interval: 1m
    input_series:
      - {series: 'covey_manager_has_leader{instance="m1"}', values: 1x30}
      - {series: 'covey_node_info{node="m1", instance="m1"}', values: 1x30}
      - {series: 'covey_raft_disk_refuses_writes{instance="m1"}', values: 1x10 0x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 0m}
      - {expr: *firing, eval_time: 2m, exp_samples: [{labels: '{alertname="CoveyManagerCannotWrite"}', value: 1}]}
      - {expr: *firing, eval_time: 12m}

  - name: A manager has restarted, and is unlocked after ten minutes.
    interval: 1m
    input_series:
      - {series: 'covey_manager_has_leader{instance="m1"}', values: 1x30}
      - {series: 'covey_node_info{node="m2", instance="m2"}', values: 1x30}
      - {series: 'covey_node_locked{instance="m2"}', values: 1x10 0x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 0m}
      - {expr: *firing, eval_time: 2m, exp_samples: [{labels: '{alertname="CoveyManagerLocked"}', value: 1}]}
      - {expr: *firing, eval_time: 12m}

  - name: A path is broken for ten minutes.
    interval: 1m
    input_series:
      - {series: 'covey_manager_has_leader{instance="m1"}', values: 1x30}
      - {series: 'covey_node_condition{node="w1", kind="path-mtu", peer="w2", cause="c", remedy="r", instance="m1"}', values: 1x10 _x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 0m}
      - {expr: *firing, eval_time: 2m, exp_samples: [{labels: '{alertname="CoveyNodeCondition"}', value: 1}]}
      - {expr: *firing, eval_time: 20m}

  - name: A disk is slow for a quarter of an hour.
    interval: 1m
    input_series:
      - {series: 'covey_manager_has_leader{instance="m1"}', values: 1x30}
      - {series: 'covey_node_disk_slow{node="w1", instance="m1"}', values: 1x15 _x15}
    promql_expr_test:
      - {expr: *firing, eval_time: 5m}
      - {expr: *firing, eval_time: 12m, exp_samples: [{labels: '{alertname="CoveyDiskSlow"}', value: 1}]}
      - {expr: *firing, eval_time: 25m}

  - name: A backup is overdue after ten minutes, and made after twenty.
    interval: 1m
    input_series:
      - {series: 'covey_manager_has_leader{instance="m1"}', values: 1x40}
      - {series: 'covey_backup_overdue_timestamp_seconds{service="db", series="s", instance="m1"}', values: 600x20 86400x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 9m}
      - {expr: *firing, eval_time: 14m, exp_samples: [{labels: '{alertname="CoveyBackupOverdue"}', value: 1}]}
      - {expr: *firing, eval_time: 24m}

  - name: An overdue backup names its service, or else the cluster.
    interval: 1m
    input_series:
      - {series: 'covey_backup_overdue_timestamp_seconds{service="db", series="s", instance="m1"}', values: 1x9}
      - {series: 'covey_backup_overdue_timestamp_seconds{series="cluster.state.0", instance="m1"}', values: 1x9}
    alert_rule_test:
      - alertname: CoveyBackupOverdue
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: warning, service: db, series: s}
            exp_annotations:
              summary: "A backup of db is overdue: s"
              runbook: docs/how-to/answer-alerts.md#coveybackupoverdue
          - exp_labels: {severity: warning, series: cluster.state.0}
            exp_annotations:
              summary: "A backup of the cluster is overdue: cluster.state.0"
              runbook: docs/how-to/answer-alerts.md#coveybackupoverdue

  - name: Orders fail for half an hour, for a certificate that ends soon. A short one that is renewed is no alert.
    interval: 1m
    input_series:
      - {series: 'covey_manager_has_leader{instance="m1"}', values: 1x40}
      - {series: 'covey_route_certificate_problem{host="a", kind="port-closed", cause="c", remedy="r", instance="m1"}', values: 1x30 stale}
      - {series: 'covey_route_certificate_expiry_timestamp_seconds{host="a", issuer="acme", instance="m1"}', values: 260400x40}
      - {series: 'covey_route_certificate_expiry_timestamp_seconds{host="b", issuer="acme", instance="m1"}', values: 86400x40}
    promql_expr_test:
      - {expr: *firing, eval_time: 14m}
      - {expr: *firing, eval_time: 16m, exp_samples: [{labels: '{alertname="CoveyRouteCertificate"}', value: 1}]}
      - expr: *firing
        eval_time: 28m
        exp_samples:
          - {labels: '{alertname="CoveyRouteCertificate"}', value: 1}
          - {labels: '{alertname="CoveyRouteCertificateExpiring"}', value: 1}
      - {expr: *firing, eval_time: 33m}
