"""With any value at any path of a stack file, the file is either accepted or refused with the error's location."""

from typing import Any

import yaml
from hypothesis import example, given, settings
from hypothesis import strategies as st

from cli.compose import StackError, convert
from covey.errors import InvalidArgument
from tests.support.runs.campaign import examples
from tests.support.stacks.stack_files import load, reader

FULL = """
name: shop
include: [{path: more.yml, project_directory: .}]
services:
  web:
    image: nginx:1.27
    extends: {file: more.yml, service: base}
    command: [a, b]
    entrypoint: run it
    environment: {A: 1, B: x}
    env_file: [{path: web.env, required: false}]
    labels: [a=b]
    ports: ["80:80", {target: 81, published: 81, protocol: udp, mode: host, host_ip: 127.0.0.1}]
    volumes:
      - data:/data:ro
      - {type: tmpfs, target: /t, tmpfs: {size: 1m, mode: 0700}}
      - {type: bind, source: ./x, target: /x, bind: {propagation: shared}}
    tmpfs: ["/run:size=1m"]
    networks: {front: {aliases: [www]}}
    secrets: [{source: key, target: k, uid: "1", mode: 0400}]
    configs: [conf]
    depends_on: {db: {condition: service_healthy, required: true}}
    healthcheck: {test: [CMD, x], interval: 5s, retries: 3}
    logging: {driver: json-file, options: {max-size: 1m}}
    ulimits: {nofile: {soft: 1, hard: 2}, core: 0}
    extra_hosts: {a: 10.0.0.1}
    stop_grace_period: 5s
    security_opt: [no-new-privileges]
    dns: [1.1.1.1]
    sysctls: {a.b: 1}
    gpus: 1
    restart: on-failure:3
    deploy:
      mode: replicated
      replicas: 2
      labels: {a: b}
      update_config: {parallelism: 1, delay: 1s, max_failure_ratio: 0.1, order: start-first}
      restart_policy: {condition: any, delay: 1s}
      placement: {constraints: [node.role==worker], preferences: [{spread: node.labels.a}], max_replicas_per_node: 1}
      resources:
        limits: {cpus: "0.5", memory: 64M, pids: 5}
        reservations:
          generic_resources: [{discrete_resource_spec: {kind: ssd, value: 1}}]
          devices: [{capabilities: [gpu], count: 1}]
  db: {image: pg, profiles: [data]}
networks:
  front:
    driver_opts: {mtu: 1400}
    ipam: {driver: default, config: [{subnet: 10.1.0.0/24, gateway: 10.1.0.1}]}
volumes: {data: {driver_opts: {type: nfs}}}
secrets: {key: {content: x}}
configs: {conf: {environment: CONF}}
"""
MORE = "services: {base: {image: base}, other: {image: other}}"
WRONG: list[Any] = [
    None, True, 0, -1, 1.5, 10**30, "", " ", "x", "a b", "a:b:c:d", "=", ":", "/", "..", "$X", "${", "\0", "-1", "0x10",
    "\u201cx\u201d", "1e999", "99999999999999999999h", "x" * 5000,
    [], {}, [[]], [{}], {"": ""}, {"a": {"b": []}}, {"source": 5}, ["x", "x"],
]  # fmt: skip


def paths(tree: Any) -> list[tuple[Any, ...]]:
    """Return the paths of all values of a tree."""
    below = tree.items() if isinstance(tree, dict) else enumerate(tree) if isinstance(tree, list) else ()
    return [(), *((key, *path) for key, value in below for path in paths(value))]


PATHS = paths(yaml.safe_load(FULL))[1:]


def changed(path: tuple[Any, ...], value: Any) -> str:
    tree = yaml.safe_load(FULL)
    at = tree
    for key in path[:-1]:
        at = at[key]
    at[path[-1]] = value
    return yaml.safe_dump(tree, allow_unicode=True)


@settings(max_examples=examples(100))
@given(st.sampled_from(PATHS), st.sampled_from(WRONG))
@example(("name",), "shop")
def test_a_wrong_value_is_refused_with_its_location(path: tuple[Any, ...], value: Any) -> None:
    try:
        loaded = load(changed(path, value), shell={"CONF": "x"}, more_yml=MORE)
        convert(loaded, "shop", reader({}))
    except InvalidArgument as error:
        refusal = error
    else:
        return
    places = [problem.place for problem in refusal.problems] if isinstance(refusal, StackError) else []
    assert all(place.line for place in places)
    assert places or "1.yml" in str(refusal)
