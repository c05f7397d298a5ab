"""`docker stack deploy` and covey make the same of a stack file: each would update what the other has deployed."""

import json
from base64 import b64decode
from pathlib import Path
from typing import TypeVar

import pytest

from cli.compose import convert, load_stack, read_file, write_stack
from covey.docker_json import DockerServiceSpec
from covey.docker_json.parse import decode
from covey.docker_json.parse.networks import DockerNetworkCreate, network_spec
from covey.docker_json.parse.services import new_service
from tests.support.docker_api.docker_command import client_version
from tests.support.docker_api.recording_daemon import deploy

pytestmark = pytest.mark.programs

T = TypeVar("T")
SHELL = {"HOME": "/home/me", "TAG": "2"}
STACK = """
services:
  web:
    image: library/nginx:${TAG}
    command: sh -c "a \\"b\\"" # c
    environment: {B: 2.5, A: "x=y", GONE: , EMPTY: ""}
    labels: {in: container}
    hostname: "{{.Node.Hostname}}"
    ports: ["443:443", "80-81:80-81/udp", 3000, {target: 9, published: 9, mode: host}]
    volumes: [data:/data:ro, shared:/shared, "./x:/x:rshared", /cache, {type: tmpfs, target: /t, tmpfs: {size: 1000}}]
    networks: {front: {aliases: [www]}, back: }
    secrets: [key, {source: old, target: /etc/old, uid: "5", mode: 0400}]
    configs: [{source: conf, target: /etc/conf}]
    logging: {driver: json-file, options: {max-size: 10m}}
    cap_add: [net_admin, CAP_SYS_TIME]
    cap_drop: [SYS_TIME, MKNOD]
    ulimits: {nproc: 5, core: {soft: 1, hard: 2}}
    healthcheck: {test: [CMD, a], interval: 1m30s, retries: 2}
    extra_hosts: ["a:10.0.0.1", "b=::1"]
    dns: [1.1.1.1]
    sysctls: {net.core.somaxconn: 1024}
    stop_grace_period: 90s
    init: true
    deploy:
      replicas: 2
      labels: [on=service, empty]
      update_config: {order: start-first, parallelism: 0, delay: 5s, failure_action: rollback}
      rollback_config: {max_failure_ratio: 0.5}
      restart_policy: {condition: on-failure, max_attempts: 3, delay: 0s}
      placement: {constraints: [node.role==worker], preferences: [{spread: node.labels.a}], max_replicas_per_node: 1}
      resources:
        limits: {cpus: '0.5', memory: 64M, pids: 7}
        reservations: {memory: 32M, generic_resources: [{discrete_resource_spec: {kind: gpu, value: 1}}]}
  db:
    image: "postgres:16@sha256:DIGEST"
    restart: always
    deploy: {mode: global, endpoint_mode: dnsrr}
    healthcheck: {disable: true}
  job:
    image: registry.example.com:5000/job
    networks: [host]
    restart: "on-failure:2"
    deploy: {mode: replicated-job, replicas: 3}
networks:
  front: {driver_opts: {encrypted: ""}, attachable: true, ipam: {config: [{subnet: 10.1.0.0/24}]}}
  back: {name: shared-net, internal: true, labels: [a=b]}
  host: {external: true}
  unused:
volumes:
  data: {driver_opts: {type: nfs, device: ":/export", o: addr=10.1.0.9}, labels: {a: b}}
  shared: {external: true, name: really}
secrets: {key: {file: ./key}, old: {external: true}}
configs: {conf: {file: ./key, name: named, template_driver: golang, labels: {a: b}}}
""".replace("DIGEST", "a" * 64)


@pytest.mark.parametrize("file", ["stack.yml", "printed-by-covey.yml"])
def test_both_commands_create_the_same(tmp_path: Path, file: str) -> None:
    stack = STACK
    if client_version() < 26:  # these read neither of the two
        stack = stack.replace("replicated-job", "replicated").replace("b=::1", "b:::1")
    (tmp_path / "stack.yml").write_text(stack)
    (tmp_path / "key").write_bytes(b"\0data")
    loaded = load_stack(["stack.yml"], SHELL, read_file, str(tmp_path))
    (tmp_path / "printed-by-covey.yml").write_text(write_stack(loaded.stack))
    created = deploy(tmp_path, "shop", file, shell=SHELL)
    specs = convert(loaded, "shop", read_file)

    theirs = {
        each["Name"]: new_service(_decoded(each, DockerServiceSpec), {}) for each in created["services"]
    }
    assert {each.name: each for each in specs.services} == theirs
    networks = {
        each["Name"]: network_spec(_decoded(each, DockerNetworkCreate)) for each in created["networks"]
    }
    assert {each.name: each for each in specs.networks} == networks
    files = {
        (each["Name"], b64decode(each["Data"]), "Templating" in each, *each["Labels"].items())
        for each in (*created["secrets"], *created["configs"])
    }
    assert {
        (each.spec.name, each.data, each.spec.templated, *sorted(each.spec.labels.items()))
        for each in specs.files
    } == files


def _decoded(body: object, kind: type[T]) -> T:
    return decode(json.dumps(body).encode(), kind)
