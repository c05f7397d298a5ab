# What `docker stack config -c forms` of Docker 28.2 printed in /stacks/shop, with HOME=/home/me and TAG=2.
version: "3.13"
services:
  db:
    cap_add:
      - ALL
    image: postgres
    init: true
    restart: always
    tty: true
  web:
    command:
      - sh
      - -c
      - a "b" 'c'
      - d e
      - $f
    depends_on:
      - db
    deploy:
      mode: replicated
      replicas: 0
      labels:
        empty: ""
        rule: Host(`a.b`)
      update_config:
        parallelism: 2
        delay: 10s
        failure_action: rollback
        order: start-first
      rollback_config:
        max_failure_ratio: 0.2
      resources:
        limits:
          cpus: "0.50"
          memory: "52428800"
          pids: 9
        reservations:
          memory: "20971520"
      restart_policy:
        condition: on-failure
        delay: 0s
        window: 2m0s
      placement:
        constraints:
          - node.role == manager
        preferences:
          - spread: node.labels.zone
      endpoint_mode: dnsrr
    dns:
      - 1.1.1.1
    entrypoint:
      - /run
    environment:
      A: "1"
      B: b=c
      C: "16"
      D: 2030-01-01 00:00:00 +0000 UTC
      E: $x
      FROM_FILE: a b
      HOME: /home/me
    env_file:
      - web.env
    extra_hosts:
      - a:10.0.0.1
      - b:::1
    healthcheck:
      test:
        - CMD-SHELL
        - curl -f localhost
      timeout: 500ms
      interval: 1m30s
      retries: 2
    image: nginx:2
    logging:
      driver: json-file
      options:
        max-file: "3"
        max-size: 10m
    networks:
      back: null
      front:
        aliases:
          - www
    ports:
      - mode: ingress
        target: 80
        published: 8080
        protocol: tcp
      - mode: ingress
        target: 81
        published: 8081
        protocol: tcp
      - mode: ingress
        target: 53
        published: 53
        protocol: udp
      - mode: ingress
        target: 3000
        protocol: tcp
      - mode: host
        target: 90
        published: 91
    secrets:
      - source: key
      - source: key
        target: again
        uid: "1000"
        mode: 288
    stop_grace_period: 1m30s
    sysctls:
      net.core.somaxconn: "1024"
    ulimits:
      nofile: 5
      nproc:
        soft: 1
        hard: 2
    volumes:
      - type: volume
        source: data
        target: /data
        read_only: true
      - type: bind
        source: /stacks/shop/here
        target: /here
      - type: bind
        source: /home/me/x
        target: /x
        bind:
          propagation: rshared
      - type: volume
        target: /anonymous
      - type: tmpfs
        target: /t
        tmpfs:
          size: 1000
networks:
  back:
    name: b
    external: true
  front:
    driver: overlay
    driver_opts:
      encrypted: ""
    attachable: true
volumes:
  data: {}
  other:
    name: other
    external: true
secrets:
  key:
    file: /stacks/shop/key
configs:
  conf:
    name: conf
    external: true
x-env:
  A: 1
  B: 2.5
  C: 16
  D: 2030-01-01T00:00:00Z
x-log:
  driver: json-file
  options:
    max-file: 3
    max-size: 10m
