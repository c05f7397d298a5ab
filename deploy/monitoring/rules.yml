# Every manager has the metrics of the cluster's state, so expressions take one of them with `max`.
# What to do about each alert: docs/how-to/answer-alerts.md
groups:
  - name: covey-services
    rules:
      - record: service:covey_tasks_missing:max
        expr: max by (service) (covey_service_tasks_desired - covey_service_tasks_running)
      - record: service:covey_tasks_pending:max
        expr: max by (service) (sum by (service, instance) (covey_service_tasks{state=~"new|pending"}))
      - record: service:covey_tasks_failed:max
        expr: max by (service) (covey_service_tasks{state="failed"})

      - alert: CoveyServiceBelowDesired
        expr: service:covey_tasks_missing:max > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.service }} lacks {{ $value }} of its tasks"
          runbook: docs/how-to/answer-alerts.md#coveyservicebelowdesired

      # Failed tasks stay listed after the service has recovered, so one must have been missing lately, too.
      - alert: CoveyCrashLoop
        expr: >-
          service:covey_tasks_failed:max >= 3
          and max_over_time(service:covey_tasks_missing:max[5m]) > 0
          unless service:covey_tasks_pending:max > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Tasks of {{ $labels.service }} fail again and again"
          runbook: docs/how-to/answer-alerts.md#coveycrashloop

      - alert: CoveyTasksPending
        expr: service:covey_tasks_pending:max > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} tasks of {{ $labels.service }} wait for a node"
          runbook: docs/how-to/answer-alerts.md#coveytaskspending

      - alert: CoveyTaskWaitsForData
        expr: max by (service, volume, node) (covey_service_tasks_awaiting_data) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.service }} waits for node {{ $labels.node }}, which has its volume {{ $labels.volume }}"
          description: >-
            Bring {{ $labels.node }} back, or move the volume if the node is up
            (covey volume move {{ $labels.volume }} --to NODE), or restore a backup elsewhere
            (covey volume restore --node NODE {{ $labels.volume }} FILE), or start empty
            (covey service start --empty {{ $labels.service }}).
          runbook: docs/how-to/answer-alerts.md#coveytaskwaitsfordata

      - alert: CoveyDataLeftBehind
        expr: max by (service, volume, node) (covey_service_data_left_behind) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.service }} went on without its data: volume {{ $labels.volume }} on node {{ $labels.node }}"
          description: >-
            To go back: covey volume use {{ $labels.volume }} --node {{ $labels.node }}.
            If the old data is not needed: covey volume rm --force --node {{ $labels.node }} {{ $labels.volume }}.
          runbook: docs/how-to/answer-alerts.md#coveydataleftbehind

      - alert: CoveyRolloutPaused
        expr: max by (service, state) (covey_service_rollout{state=~"paused|rollback_paused"}) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The update of {{ $labels.service }} waits for a decision: {{ $labels.state }}"
          runbook: docs/how-to/answer-alerts.md#coveyrolloutpaused

      - alert: CoveyRolloutStuck
        expr: max by (service, state) (covey_service_rollout{state=~"updating|rollback_started"}) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The update of {{ $labels.service }} has taken more than an hour: {{ $labels.state }}"
          runbook: docs/how-to/answer-alerts.md#coveyrolloutstuck

  - name: covey-cluster
    rules:
      - alert: CoveyQuorumLost
        expr: (max(covey_manager_has_leader) or vector(0)) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: No manager reports a leader, so nothing can be changed, and failed tasks are not replaced
          runbook: docs/how-to/answer-alerts.md#coveyquorumlost

      # The leader hears just enough managers for a majority, with itself.
      - alert: CoveyQuorumAtRisk
        expr: >-
          count(
            count by (instance) (covey_raft_member_silent_seconds < 10) <= on (instance) floor(covey_manager_members / 2)
            and on (instance) covey_manager_members > 2
          )
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The loss of one more manager would leave the cluster without a majority
          runbook: docs/how-to/answer-alerts.md#coveyquorumatrisk

      # A manager that cannot write may not be able to store a condition either.
      - alert: CoveyManagerCannotWrite
        expr: (covey_raft_disk_refuses_writes > 0) * on (instance) group_left (node) covey_node_info
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The manager {{ $labels.node }} cannot write its log: free space on its disk, or repair it"
          runbook: docs/how-to/answer-alerts.md#coveymanagercannotwrite

      - alert: CoveyManagerLocked
        expr: (covey_node_locked > 0) * on (instance) group_left (node) covey_node_info
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The manager {{ $labels.node }} waits for `covey unlock`"
          runbook: docs/how-to/answer-alerts.md#coveymanagerlocked

      - alert: CoveyNodeDown
        expr: max by (state) (swarm_manager_nodes{state!="ready"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Nodes that are {{ $labels.state }}: {{ $value }}"
          runbook: docs/how-to/answer-alerts.md#coveynodedown

      - alert: CoveyNodeCondition
        expr: max by (node, kind, peer, cause, remedy) (covey_node_condition) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.node }}{{ if $labels.peer }} to {{ $labels.peer }}{{ end }}: {{ $labels.cause }}"
          description: "To do: {{ $labels.remedy }}"
          runbook: docs/how-to/answer-alerts.md#coveynodecondition

      # Certificates are renewed when a fifth of their lifetime is left, or earlier.
      - alert: CoveyCertificateExpiring
        expr: >-
          ((covey_node_certificate_expiry_timestamp_seconds > 0) - time() < 7 * 86400)
          * on (instance) group_left (node) covey_node_info
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "The certificate of {{ $labels.node }} expires in {{ humanizeDuration $value }}"
          runbook: docs/how-to/answer-alerts.md#coveycertificateexpiring

      # By then, an order has failed four times.
      - alert: CoveyRouteCertificate
        expr: max by (host, kind, cause, remedy) (covey_route_certificate_problem) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Certificate of {{ $labels.host }}: {{ $labels.cause }}"
          description: "To do: {{ $labels.remedy }}"
          runbook: docs/how-to/answer-alerts.md#coveyroutecertificate

      - alert: CoveyRouteCertificateExpiring
        expr: >-
          max by (host) (covey_route_certificate_expiry_timestamp_seconds) - time() < 3 * 86400
          and on (host) covey_route_certificate_problem
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The certificate of {{ $labels.host }} has less than three days left, and is not being renewed"
          runbook: docs/how-to/answer-alerts.md#coveyroutecertificateexpiring

      - alert: CoveyBackupOverdue
        expr: max by (service, series) (covey_backup_overdue_timestamp_seconds) < time()
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'A backup of {{ or $labels.service "the cluster" }} is overdue: {{ $labels.series }}'
          runbook: docs/how-to/answer-alerts.md#coveybackupoverdue

      - alert: CoveyDiskSlow
        expr: max by (node) (covey_node_disk_slow) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.node }} is slow"
          runbook: docs/how-to/answer-alerts.md#coveydiskslow

      - alert: CoveyDiskNearlyFull
        expr: >-
          (covey_node_disk_free_bytes / covey_node_disk_size_bytes < 0.1)
          * on (instance) group_left (node) covey_node_info
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.node }} has {{ humanizePercentage $value }} left"
          runbook: docs/how-to/answer-alerts.md#coveydisknearlyfull

      - alert: CoveyAuditFinding
        expr: max by (kind) (covey_audit_findings) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Audits of the nodes found problems of the kind {{ $labels.kind }}: {{ $value }}"
          runbook: docs/how-to/answer-alerts.md#coveyauditfinding
