# Makes a cluster of a host that is in none, and uses it at once.
- hosts: localhost
  gather_facts: false
  tasks:
    - community.docker.docker_swarm:
        state: present
        advertise_addr: "{{ address }}"
        snapshot_interval: 5000
        keep_old_snapshots: 2
        log_entries_for_slow_followers: 1200
        election_tick: 20
        heartbeat_tick: 2
        task_history_retention_limit: 3
        dispatcher_heartbeat_period: 4000000000
        labels: {owner: ops}
    - community.docker.docker_host_info: {containers: true, volumes: true, images: true}
    - community.docker.docker_node: {hostname: m1, labels: {zone: a}, availability: active}
    - community.docker.docker_swarm_info: {nodes: true, services: true, tasks: true}
