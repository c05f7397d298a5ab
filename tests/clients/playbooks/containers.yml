# Ansible replaces a container if one of these settings does not read back as it was sent.
- hosts: localhost
  gather_facts: false
  tasks:
    - community.docker.docker_network: {name: front}  # with the driver `bridge`
    - community.docker.docker_network: {name: back, labels: {a: b}, ipam_config: [{subnet: 10.88.0.0/24}]}
    - community.docker.docker_volume: {name: files}
    - community.docker.docker_container: {name: plain, image: "{{ image }}", comparisons: {"*": strict}}
    - community.docker.docker_container: {name: only.created, image: "{{ image }}", state: present, network_mode: bridge}
    - community.docker.docker_container:
        name: full
        image: "{{ image }}"
        entrypoint: [sh, -c]
        command: [exec serve]
        env: {A: b}
        labels: {a: b}
        hostname: full
        working_dir: /www
        restart_policy: unless-stopped
        networks: [{name: front, aliases: [www]}, {name: back}]
        published_ports: ["8080:80", "127.0.0.1:8081:80", "81", "8053:53/udp"]
        exposed_ports: ["82"]
        volumes: ["files:/files", "{{ folder }}:/folder:ro", /anonymous]
        mounts: [{type: volume, source: files, target: /again, read_only: true}]
        tmpfs: ["/scratch:size=1m"]
        capabilities: [NET_ADMIN]
        cap_drop: [MKNOD]
        sysctls: {net.core.somaxconn: "1024"}
        ulimits: ["nofile:1024:2048"]
        etc_hosts: {db: 10.88.0.7}
        memory: 256M
        cpus: 0.5
        cpu_shares: 1024
        pids_limit: 100
        stop_signal: SIGINT
        stop_timeout: 5
        log_driver: json-file
        log_options: {max-size: 1m}
        healthcheck: {test: [CMD, "true"], interval: 30s}
    - community.docker.docker_container:
        name: checked
        image: "{{ checked_image }}"
        state: healthy
        env: {DELAY_S: "2"}
        restart_policy: on-failure
        restart_retries: 3
        networks: [{name: front}]
