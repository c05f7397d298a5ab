"""A stack becomes the specs that `docker stack deploy` would create."""

from pathlib import Path

import msgspec
import pytest

from cli.compose import convert, load_stack, read_file, write_stack
from cli.compose.stack import Stack
from covey.errors import InvalidArgument
from covey.model.specs import (
    ContainerSpec,
    Dependency,
    EndpointSpec,
    FileReference,
    LogConfig,
    Mount,
    NetworkAttachmentSpec,
    NetworkSpec,
    Placement,
    PortConfig,
    ResourceRequirements,
    Resources,
    RestartPolicy,
    ServiceMode,
    ServiceSpec,
    StoredFileSpec,
    TaskSpec,
    Ulimit,
    UpdateConfig,
)
from covey.model.states import (
    DependencyCondition,
    FileKind,
    MountKind,
    Protocol,
    PublishMode,
    RestartCondition,
    ServiceModeKind,
    UpdateOrder,
)
from covey.v1 import specs_pb2
from covey.wire.codec import from_message, to_message
from tests.support.stacks.stack_files import load, reader

NAMESPACE = {"com.docker.stack.namespace": "shop"}
STACK = """
services:
  web:
    image: nginx:1.27
    entrypoint: /run.sh --fast
    command: ["a b"]
    environment: {B: 2, A: "1", GONE: }
    labels: {in: container}
    ports: ["443:443", "80:80/udp", {target: 9, published: 9, mode: host}]
    volumes: [data:/data:ro, shared:/shared, "/etc/x:/x", /cache]
    networks: {front: {aliases: [www]}, host: }
    secrets: [key, {source: old, target: /etc/old, uid: "5", mode: 0400}]
    configs: [{source: conf, target: /etc/conf}]
    depends_on: {db: {condition: service_healthy}}
    logging: {driver: json-file, options: {max-size: 10m}}
    cap_add: [net_admin, CAP_SYS_TIME]
    cap_drop: [SYS_TIME, MKNOD]
    ulimits: {nproc: 5, core: {soft: 1, hard: 2}}
    deploy:
      replicas: 2
      labels: [on=service]
      update_config: {order: start-first, parallelism: 0}
      restart_policy: {condition: on-failure, max_attempts: 3}
      placement: {constraints: [node.role==worker], max_replicas_per_node: 1}
      resources: {limits: {cpus: '0.5', memory: 64M}, reservations: {memory: 32M}}
  db:
    image: postgres
    restart: on-failure:2
    deploy: {mode: global}
networks:
  front: {driver_opts: {encrypted: ""}, ipam: {config: [{subnet: 10.1.0.0/24}]}}
  host: {external: true}
  unused:
volumes:
  data: {driver_opts: {type: nfs, device: ":/d"}, labels: {a: b}}
  shared: {external: {name: really}}
secrets:
  key: {file: ./key}
  old: {external: true}
configs:
  conf: {content: "a=$A", template_driver: golang}
"""


def test_specs_are_those_of_docker() -> None:
    files = reader({"key": b"\x00secret"})
    specs = convert(load(STACK, shell={"A": "x"}), "shop", files)
    assert specs.networks == (
        NetworkSpec("shop_default", NAMESPACE),
        NetworkSpec("shop_front", NAMESPACE, ipam=specs.networks[1].ipam, options={"encrypted": ""}),
    )
    assert specs.networks[1].ipam[0].subnet == "10.1.0.0/24"
    assert specs.external_networks == ("host",)
    assert specs.external_files == ((FileKind.SECRET, "old"),)
    assert [(each.spec, each.data) for each in specs.files] == [
        (StoredFileSpec(FileKind.SECRET, "shop_key", NAMESPACE), b"\x00secret"),
        (StoredFileSpec(FileKind.CONFIG, "shop_conf", NAMESPACE, templated=True), b"a=x"),
    ]
    assert "secret" not in repr(specs.files[0].data and specs.files[0])
    db, web = specs.services
    assert db == ServiceSpec(
        name="shop_db",
        labels={**NAMESPACE, "com.docker.stack.image": "postgres"},
        task=TaskSpec(
            container=ContainerSpec(image="postgres:latest", labels=NAMESPACE),
            restart=RestartPolicy(RestartCondition.ON_FAILURE, max_attempts=2),
            networks=(NetworkAttachmentSpec("shop_default", ("db",)),),
        ),
        mode=ServiceMode(ServiceModeKind.GLOBAL),
    )
    assert web == ServiceSpec(
        name="shop_web",
        labels={"on": "service", **NAMESPACE, "com.docker.stack.image": "nginx:1.27"},
        task=TaskSpec(
            container=_container(),
            resources=ResourceRequirements(Resources(500_000_000, 64 << 20), Resources(0, 32 << 20)),
            restart=RestartPolicy(RestartCondition.ON_FAILURE, max_attempts=3),
            placement=Placement(("node.role==worker",), max_replicas_per_node=1),
            networks=(
                NetworkAttachmentSpec("host"),
                NetworkAttachmentSpec("shop_front", ("www", "web")),
            ),
        ),
        mode=ServiceMode(replicas=2),
        update=UpdateConfig(parallelism=0, order=UpdateOrder.START_FIRST),
        endpoint=EndpointSpec(
            ports=(
                PortConfig(target_port=9, published_port=9, publish_mode=PublishMode.HOST),
                PortConfig(protocol=Protocol.UDP, target_port=80, published_port=80),
                PortConfig(target_port=443, published_port=443),
            )
        ),
        depends_on=(Dependency("shop_db", DependencyCondition.SERVICE_HEALTHY),),
    )


def _container() -> ContainerSpec:
    return ContainerSpec(
        image="nginx:1.27",
        command=("/run.sh", "--fast"),
        args=("a b",),
        env=("A=1", "B=2", "GONE"),
        labels={"in": "container", **NAMESPACE},
        mounts=(
            Mount(
                MountKind.VOLUME,
                "shop_data",
                "/data",
                read_only=True,
                labels={"a": "b", **NAMESPACE},
                volume_options={"type": "nfs", "device": ":/d"},
            ),
            Mount(MountKind.VOLUME, "really", "/shared"),
            Mount(MountKind.BIND, "/etc/x", "/x"),
            Mount(MountKind.VOLUME, "", "/cache"),
        ),
        secrets=(
            FileReference("old", "old", target="/etc/old", uid=5, mode=0o400),
            FileReference("shop_key", "shop_key", target="key"),
        ),
        configs=(FileReference("shop_conf", "shop_conf", target="/etc/conf"),),
        log=LogConfig("json-file", {"max-size": "10m"}),
        capability_add=("NET_ADMIN", "SYS_TIME"),
        capability_drop=("MKNOD",),
        ulimits=(Ulimit("core", 1, 2), Ulimit("nproc", 5, 5)),
    )


def test_security_options_that_covey_has_are_honoured() -> None:
    text = "services: {a: {image: a, security_opt: [no-new-privileges:true, 'apparmor:unconfined', 'label:disable']}}"
    loaded = load(text)
    container = convert(loaded, "shop", reader({})).services[0].task.container
    assert (container.no_new_privileges, container.apparmor_profile) == (True, "unconfined")
    (access,) = (each.message for each in loaded.warnings)
    assert "services.a.security_opt (apparmor=unconfined)" in access


def test_specs_can_be_sent() -> None:
    text = """
services:
  a:
    image: a
    shm_size: 1m
    stop_grace_period: 1s
    tmpfs: "/a:size=1m,mode=700"
    healthcheck: {test: a, interval: 1s, timeout: 1s, start_period: 1s, start_interval: 1s}
    secrets: [{source: s, mode: 0400}]
    deploy:
      resources: {limits: {memory: 4m}, reservations: {memory: 4m}}
      restart_policy: {delay: 1s, window: 1s}
      update_config: {delay: 1s, monitor: 1s}
secrets: {s: {external: true}}
"""
    spec = convert(load(text), "shop", reader({})).services[0]
    assert from_message(to_message(spec, specs_pb2.ServiceSpec), ServiceSpec) == spec
    assert msgspec.msgpack.decode(msgspec.msgpack.encode(spec), type=ServiceSpec) == spec


def test_what_managers_would_refuse_is_refused_with_its_place() -> None:
    text = """
services:
  a.b: {image: a}
  b: {image: a, hostname: "-", ports: ["80:80", "81:80/udp"]}
  c:
    image: a
    ports: [81:80, {target: 80, published: 80}, {target: 1, published: 80, mode: host}]
"""
    with pytest.raises(InvalidArgument) as refused:
        convert(load(text), "shop", reader({}))
    assert [each.partition(";")[0] for each in str(refused.value).split("\n")] == [
        "1.yml:3:3: services.a.b: 'shop_a.b' is not a valid name",
        "1.yml:4:17: services.b.hostname: '-' is not a host name",
        "1.yml:7:20: services.c.ports.80/tcp: b publishes 80/tcp as well",
    ]


def test_what_managers_say_gets_its_place() -> None:
    refused = load("services:\n  a: {image: a}").refusal(("services", "a"), InvalidArgument("there is no b"))
    assert str(refused) == "1.yml:2:3: services.a: there is no b"
    with pytest.raises(InvalidArgument, match="the stack's name 'a b' is not a valid name"):
        convert(load("services: {}"), "a b", reader({}))


def test_missing_data_is_named_with_its_place() -> None:
    text = "services: {}\nsecrets:\n  a: {file: nowhere}\n  b: {environment: NONE}\n  c: {content: ''}"
    with pytest.raises(InvalidArgument) as refused:
        convert(load(text), "shop", reader({}))
    assert str(refused.value).split("\n") == [
        "1.yml:3:3: secrets.a: /stacks/shop/nowhere does not exist; check the path",
        "1.yml:4:3: secrets.b: the variable NONE is not set; set it in the shell or in .env",
        "1.yml:5:3: secrets.c: the data has 0 bytes; it can have 1 to 512000",
    ]


# --- compared with what Docker's client printed; Debian 12's has no `docker stack config` to ask ----


def read_by_docker(folder: Path, name: str) -> Stack:
    """Return the stack that Docker's client made of files. Its output has single dollar signs, which begin variables."""
    printed = (Path(__file__).with_name("read_by_docker") / f"{name}.yml").read_text()
    (folder / "docker.yml").write_text(printed.replace("$", "$$").replace("/stacks/shop", str(folder)))
    return load_stack([str(folder / "docker.yml")], {}, read_file, str(folder)).stack


LIKE_DOCKER = {
    "forms": r"""
x-log: &log {driver: json-file, options: {max-size: 10m, max-file: 3}}
x-env: &env {A: 1, B: 2.50, C: 0x10, D: 2030-01-01}
services:
  web:
    image: nginx:${TAG:-1}
    command: sh -c "a \"b\" 'c'" d\ e '$$f' # g
    entrypoint: ["/run"]
    environment: {<<: *env, B: "b=c", HOME: "", E: "$$x"}
    env_file: [web.env]
    logging: *log
    ports: ["8080-8081:80-81", "53:53/udp", 3000, {target: 90, published: 91, mode: host}]
    volumes: [data:/data:ro, ./here:/here, ~/x:/x:rshared, /anonymous, {type: tmpfs, target: /t, tmpfs: {size: 1000}}]
    networks: {front: {aliases: [www]}, back: }
    healthcheck: {test: curl -f localhost, interval: 1m30s, timeout: 500ms, retries: 2}
    secrets: [key, {source: key, target: again, mode: 0440, uid: "1000"}]
    extra_hosts: ["a:10.0.0.1", "b=::1"]
    ulimits: {nofile: 5, nproc: {soft: 1, hard: 2}}
    stop_grace_period: 90s
    dns: 1.1.1.1
    sysctls: [net.core.somaxconn=1024]
    depends_on: [db]
    deploy:
      mode: replicated
      replicas: 0
      labels: ["rule=Host(`a.b`)", empty]
      endpoint_mode: dnsrr
      resources: {limits: {cpus: '0.50', memory: 50M, pids: 9}, reservations: {memory: 20m}}
      update_config: {parallelism: 2, delay: 10s, order: start-first, failure_action: rollback}
      rollback_config: {max_failure_ratio: 0.2}
      restart_policy: {condition: on-failure, delay: 0s, window: 120s}
      placement: {constraints: [node.role == manager], preferences: [{spread: node.labels.zone}]}
  db: {image: postgres, restart: always, tty: true, cap_add: [ALL], init: true}
networks: {front: {driver: overlay, attachable: true, driver_opts: {encrypted: ""}}, back: {external: {name: b}}}
volumes: {data: , other: {external: true}}
secrets: {key: {file: ./key}}
configs: {conf: {external: true}}
""",
    "base": """
services:
  web:
    image: a
    command: x
    ports: ["81:80", "80:80"]
    environment: {A: 1}
    dns: 1.1.1.1
    logging: {options: {a: b}}
    volumes: ["/b:/b", "/a:/a"]
    secrets: [two, one]
    deploy: {labels: {a: b}, update_config: {parallelism: 2, delay: 5s}, placement: {constraints: [node.id == a]}}
networks: {default: {internal: true}}
secrets: {one: {external: true}, two: {external: true}}
""",
    "override": """
services:
  web:
    command: y z
    ports: ["80:81"]
    environment: [A=2, B]
    dns: [1.1.1.2]
    logging: {options: {c: d}}
    volumes: ["/other:/b:ro"]
    secrets: [{source: one, mode: 0400}]
    deploy: {labels: {c: d}, update_config: {parallelism: 0}, placement: {constraints: [node.id == b]}}
  new: {image: b}
networks: {default: {attachable: true}}
""",
}


@pytest.mark.parametrize("names", [("forms",), ("base", "override")])
def test_stack_files_are_read_as_docker_reads_them(tmp_path: Path, names: tuple[str, ...]) -> None:
    for name in names:
        (tmp_path / name).write_text(LIKE_DOCKER[name])
    (tmp_path / "web.env").write_text("FROM_FILE=a b\nNOT_SET\nA=9\n")
    loaded = load_stack(names, {"HOME": "/home/me", "TAG": "2"}, read_file, str(tmp_path))
    assert loaded.stack == read_by_docker(tmp_path, names[-1]), write_stack(loaded.stack)
