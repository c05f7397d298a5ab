# Where alerts go. Until you add a receiver, they show only in Grafana. For a chat or on-call tool, for example:
#
#   receivers:
#     - name: operators
#       webhook_configs: [{url: "https://chat.example.com/hooks/alerts"}]
#
# Keep passwords out of this file: settings such as `auth_password_file` read them from a secret of the service.
route:
  receiver: operators
  group_by: [alertname]
  group_wait: 30s
  group_interval: 5m
  repeat_interval: 12h

receivers:
  - name: operators

inhibit_rules:
  # These say why a service has too few tasks.
  - source_matchers: ['alertname=~"CoveyCrashLoop|CoveyTasksPending|CoveyRolloutPaused|CoveyTaskWaitsForData"']
    target_matchers: ['alertname="CoveyServiceBelowDesired"']
    equal: [service]
  - source_matchers: ['alertname="CoveyTaskWaitsForData"']
    target_matchers: ['alertname="CoveyTasksPending"']
    equal: [service]
