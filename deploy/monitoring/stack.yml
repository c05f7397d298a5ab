# Prometheus, Alertmanager and Grafana, which watch the cluster they run on.
#
#   covey secret create grafana-password FILE
#   covey stack deploy -c deploy/monitoring/stack.yml monitoring
#
# Every node needs `metrics-address` in its coveyd.toml. See docs/how-to/monitor-a-cluster.md.
services:
  # Makes each node's metrics available on the stack's network, and only there. The socket serves nothing else.
  node-metrics:
    image: alpine/socat:1.8.0.3
    command: ["-T", "15", "TCP-LISTEN:9323,fork,reuseaddr,max-children=8", "UNIX-CONNECT:/metrics.sock"]
    volumes: ["/var/run/covey-metrics.sock:/metrics.sock"]
    user: "65534:65534"
    read_only: true
    cap_drop: [ALL]
    deploy:
      mode: global
      resources: {limits: {memory: 32M, pids: 32}}

  prometheus:
    # This tag gets no updates: change it to the newest patch release.
    image: prom/prometheus:v3.5.0
    command:
      - --config.file=/etc/prometheus/prometheus.yml
      - --storage.tsdb.path=/prometheus
      - --storage.tsdb.retention.time=30d
      - --storage.tsdb.retention.size=8GB
    configs:
      - {source: prometheus, target: /etc/prometheus/prometheus.yml}
      - {source: rules, target: /etc/prometheus/rules.yml}
    volumes: ["prometheus:/prometheus"]
    x-data-wait: 30s  # alerts about a lost node matter more than the history that was on it
    stop_grace_period: 1m
    deploy: {resources: {limits: {memory: 2G}}}

  alertmanager:
    image: prom/alertmanager:v0.28.1
    command:
      - --config.file=/etc/alertmanager/alertmanager.yml
      - --storage.path=/alertmanager
      - --cluster.listen-address=
    configs: [{source: alertmanager, target: /etc/alertmanager/alertmanager.yml}]
    volumes: ["alertmanager:/alertmanager"]
    x-data-wait: 30s
    deploy: {resources: {limits: {memory: 256M}}}

  grafana:
    # This tag gets no updates: change it to the newest patch release.
    image: grafana/grafana:12.1.1
    ports: ["127.0.0.1:3000:3000"]
    environment:
      GF_SECURITY_ADMIN_PASSWORD__FILE: /run/secrets/grafana-password
      GF_ANALYTICS_REPORTING_ENABLED: "false"
      GF_ANALYTICS_CHECK_FOR_UPDATES: "false"
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /etc/grafana/dashboards/cluster.json
    secrets: [{source: grafana-password, uid: "472", mode: 0400}]
    configs:
      - {source: datasources, target: /etc/grafana/provisioning/datasources/covey.yml}
      - {source: dashboards, target: /etc/grafana/provisioning/dashboards/covey.yml}
      - {source: cluster, target: /etc/grafana/dashboards/cluster.json}
    volumes: ["grafana:/var/lib/grafana"]
    deploy: {resources: {limits: {memory: 512M}}}

volumes:
  prometheus:
  alertmanager:
  grafana:

secrets:
  grafana-password: {external: true}

configs:
  prometheus: {file: prometheus.yml}
  rules: {file: rules.yml}
  alertmanager: {file: alertmanager.yml}
  datasources: {file: grafana/datasources.yml}
  dashboards: {file: grafana/dashboards.yml}
  cluster: {file: grafana/cluster.json}
