# Most settings here equal their defaults, or have a spelling that Covey does not store.
# Left out are zeros that Docker's JSON omits, such as `tty: false`: Ansible takes them for a change.
- hosts: localhost
  gather_facts: false
  tasks:
    - community.docker.docker_node: {hostname: w1, labels: {zone: a}}
    - community.docker.docker_network:
        name: front
        driver: overlay
        attachable: true
        labels: {tier: front}
        ipam_config: [{subnet: 10.77.0.0/24}]
    - community.docker.docker_network: {name: back, driver: overlay, scope: swarm, driver_options: {mtu: "1400"}}
    - community.docker.docker_secret: {name: key, data: of the test, labels: {a: b}}
    - community.docker.docker_config: {name: settings, data: a = 1}
    - community.docker.docker_swarm_service: {name: plain, image: "{{ image }}"}
    - community.docker.docker_swarm_service: {name: pinned, image: "{{ image }}", resolve_image: true, mode: global}
    - community.docker.docker_swarm_service:
        name: full
        image: "{{ image }}"
        replicas: 2
        env: {A: b}
        labels: {a: b}
        container_labels: {c: d}
        hostname: full
        init: false
        cap_add: [NET_ADMIN]
        cap_drop: [MKNOD]
        sysctls: {net.core.somaxconn: "1024"}
        hosts: {db: 10.0.0.7}
        dns_search: [example.com]
        stop_grace_period: 10s
        stop_signal: SIGTERM
        restart_config: {condition: any, delay: 5s, max_attempts: 0}
        update_config: {parallelism: 1, failure_action: pause, monitor: 5s, order: stop-first}
        rollback_config: {parallelism: 1}
        limits: {memory: 256M, cpus: 0.5}
        placement: {constraints: [node.role == worker], preferences: [{spread: node.labels.zone}]}
        logging: {driver: json-file, options: {max-size: 1m}}
        healthcheck: {test: [NONE]}
        endpoint_mode: vip
        networks: [{name: front, aliases: [www]}, back]
        publish: [{published_port: 8080, target_port: 80}, {published_port: 8081, target_port: 80, mode: ingress}]
        secrets: [{secret_name: key}]
        configs: [{config_name: settings, filename: /etc/settings, mode: 0440}]
        mounts:
          - {type: volume, source: data, target: /data, no_copy: false}
          - {type: tmpfs, source: "", target: /scratch, tmpfs_mode: 01777}
          - {type: bind, source: /tmp, target: /host-tmp, readonly: true, propagation: rprivate}
