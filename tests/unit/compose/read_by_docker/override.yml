# What `docker stack config -c base -c override` of Docker 28.2 printed in /stacks/shop, with HOME=/home/me and TAG=2.
version: "3.13"
services:
  new:
    image: b
  web:
    command:
      - "y"
      - z
    deploy:
      labels:
        a: b
        c: d
      update_config:
        parallelism: 0
        delay: 5s
      placement:
        constraints:
          - node.id == a
          - node.id == b
    dns:
      - 1.1.1.1
      - 1.1.1.2
    environment:
      A: "2"
      B: null
    image: a
    logging:
      options:
        a: b
        c: d
    ports:
      - mode: ingress
        target: 81
        published: 80
        protocol: tcp
      - mode: ingress
        target: 80
        published: 81
        protocol: tcp
    secrets:
      - source: one
        mode: 256
      - source: two
    volumes:
      - type: bind
        source: /a
        target: /a
      - type: bind
        source: /other
        target: /b
        read_only: true
networks:
  default:
    attachable: true
secrets:
  one:
    name: one
    external: true
  two:
    name: two
    external: true
