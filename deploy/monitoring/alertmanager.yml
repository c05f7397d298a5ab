# Where alerts go. Until you add a receiver, they show only in Grafana. For a chat or on-call tool, for example:
#
#   receivers:
#     - name: operators
#       webhook_configs: [{url_file: /run/secrets/webhook_url}]
#
# Keep passwords and the addresses of webhooks out of this file: it is a config, which viewers and the read-only socket
# can read. Settings such as `url_file` and `auth_password_file` read a secret of the service.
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
