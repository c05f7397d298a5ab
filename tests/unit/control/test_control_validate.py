"""Errors about invalid services name the field, the value and what to do."""

import pytest
from msgspec.structs import replace

from covey.errors import InvalidArgument
from covey.model.specs import (
    DnsConfig,
    Mount,
    NetworkAttachmentSpec,
    Placement,
    PortConfig,
    ResourceRequirements,
    Resources,
    RestartPolicy,
    ServiceMode,
    SpreadPreference,
    TmpfsOptions,
    Ulimit,
    UpdateConfig,
)
from covey.model.states import EndpointMode, MountKind, Protocol, PublishMode
from covey.validation import validate
from tests.support.planners.valid_service import VALID, container, ports, task

UNSOUND = {
    "name: 'a b' is not a valid name; use up to 63 letters, digits, - and _, starting and ending with a": replace(
        VALID, name="a b"
    ),
    "name: '' is not a valid name; use up to 63 letters, digits, - and _, starting and ending with a": replace(
        VALID, name=""
    ),
    "labels: 'a=b' is not a valid label key; it needs a name without = and without spaces around it": replace(
        VALID, labels={"a=b": ""}
    ),
    "replicas: -1 is out of range; use 0 to 100000": replace(VALID, mode=ServiceMode(replicas=-1)),
    "demo/Web": container(image="demo/Web"),
    "env: '=...' is not NAME=value": container(env=("=x",)),
    "workdir: 'srv' is not an absolute path; start it with /": container(workdir="srv"),
    "hostname: '-' is not a host name": container(hostname="-"),
    "stop-signal: 'SIGNOPE' is not a signal": container(stop_signal="SIGNOPE"),
    "stop-grace-period: -1 is negative": container(stop_grace_ns=-1),
    "cap-add: 'FLY' is not a Linux capability; use ALL, or one of those in `man 7 capabilities`": container(
        capability_add=("FLY",)
    ),
    "host: 'db' is not NAME:ADDRESS": container(hosts=("db",)),
    "stop-signal: '²' is not a signal": container(stop_signal="²"),
    "image-digest: 'latest' is not an image digest, which is sha256: and 64 hexadecimal digits; leave it": container(
        image_digest="latest"
    ),
    "args: 'a\\x00b' contains a zero byte; remove it": container(args=("a\0b",)),
    "user: 'root\\x00' contains a zero byte; remove it": container(user="root\0"),
    "sysctl: 'no setting' is not a kernel setting": container(sysctls={"no setting": "1"}),
    "ulimit: 'files' is not a ulimit; use one of as, core, cpu, data, fsize, locks, memlock, msgqueue,": container(
        ulimits=(Ulimit("files", 1, 1),)
    ),
    "ulimit nofile: '2:1' is not a valid SOFT:HARD; the soft limit cannot exceed the hard one, and -1": container(
        ulimits=(Ulimit("nofile", 2, 1),)
    ),
    "ulimit: 'nofile' is given twice": container(ulimits=(Ulimit("nofile", 1, 1),) * 2),
    "oom-score-adj: 1001 is out of range; use -1000 to 1000": container(oom_score_adj=1001),
    "dns-search: 'a b' is not a single word; give each word separately": container(
        dns=DnsConfig(search=("a b",))
    ),
    "host: 'a b:10.0.0.1' has spaces or control characters in the name; remove them": container(
        hosts=("a b:10.0.0.1",)
    ),
    "bind-propagation: 'far' is not a propagation mode; use one of private, rprivate, rshared, rslave,": container(
        mounts=(Mount(source="/a", target="/d", propagation="far"),)
    ),
    "tmpfs-mode: '0o20000' is not a file mode; write one like 1770": container(
        mounts=(Mount(kind=MountKind.TMPFS, target="/d", tmpfs=TmpfsOptions(mode=0o20000)),)
    ),
    "dns: 'one' is not an IP address": container(dns=DnsConfig(nameservers=("one",))),
    "dns: '0.0.0.0' is not the address of a single host; use that of a name server": container(
        dns=DnsConfig(nameservers=("0.0.0.0",))
    ),
    "dns: 'ff02::1' is not the address of a single host; use that of a name server": container(
        dns=DnsConfig(nameservers=("ff02::1",))
    ),
    "dns: '127.0.0.11' is Covey's own DNS server, which containers always use; give an upstream server": container(
        dns=DnsConfig(nameservers=("127.0.0.11",))
    ),
    "dns: '10.1.1.1' is given twice": container(dns=DnsConfig(nameservers=("10.1.1.1", "10.1.1.1"))),
    "dns: '10.1.1.4' is one more than the maximum of 3 name servers; remove one": container(
        dns=DnsConfig(nameservers=("10.1.1.1", "10.1.1.2", "10.1.1.3", "10.1.1.4"))
    ),
    "mount source: 'srv' is not an absolute path": container(mounts=(Mount(source="srv", target="/d"),)),
    "mount target: 'd' is not an absolute path": container(mounts=(Mount(source="/srv", target="d"),)),
    "mount source: '../x' is not a volume's name": container(
        mounts=(Mount(kind=MountKind.VOLUME, source="../x", target="/d"),)
    ),
    "mount: '/d' is the target of two mounts; use another target for one of them": container(
        mounts=(Mount(source="/a", target="/d"),) * 2
    ),
    "tmpfs-size: -1 is negative": container(
        mounts=(Mount(kind=MountKind.TMPFS, target="/d", tmpfs=TmpfsOptions(size_bytes=-1)),)
    ),
    "limit-cpu: 0.0001 is below the minimum of 0.001 CPUs; use that or more, or leave it out": task(
        resources=ResourceRequirements(limits=Resources(nano_cpus=100_000))
    ),
    "reserve-memory: 1024 bytes are below the minimum of 4 MiB; use that or more, or leave it out": task(
        resources=ResourceRequirements(reservations=Resources(memory_bytes=1024))
    ),
    "reserve-cpu: 2.0 is more than the limit of 1.0": task(
        resources=ResourceRequirements(Resources(nano_cpus=10**9), Resources(nano_cpus=2 * 10**9))
    ),
    "restart-delay: -1 is negative": task(restart=RestartPolicy(delay_ns=-1)),
    "node.labels.x > 3": task(placement=Placement(constraints=("node.labels.x > 3",))),
    "placement-pref: 'zone' is not node.labels.NAME": task(
        placement=Placement(preferences=(SpreadPreference(spread="zone"),))
    ),
    "network: 'n' is attached twice": task(networks=(NetworkAttachmentSpec(target="n"),) * 2),
    "update-parallelism: -1 is negative": replace(VALID, update=UpdateConfig(parallelism=-1)),
    "rollback-max-failure-ratio: 2.0 is out of range; use 0 to 1 (0.1 tolerates one failure in ten)": replace(
        VALID, rollback=UpdateConfig(max_failure_ratio=2.0)
    ),
    "publish: 'sctp' is not supported": ports(PortConfig(protocol=Protocol.SCTP, target_port=1)),
    "publish: 0 is not a container port; use 1 to 65535": ports(PortConfig(published_port=80)),
    "publish: 70000 is not a port": ports(PortConfig(target_port=80, published_port=70000)),
    "publish: 2377 is used by Covey for the managers; use another port": ports(
        PortConfig(target_port=1, published_port=2377)
    ),
    "publish: 4789 is used by Covey for overlay networks; use another port": ports(
        PortConfig(protocol=Protocol.UDP, target_port=1, published_port=4789)
    ),
    "is published twice": ports(*[PortConfig(target_port=t, published_port=80) for t in (1, 2)]),
    "publish: 80 cannot be published on every node with endpoint-mode dnsrr; use mode=host, or endpoint-mode": ports(
        PortConfig(target_port=80), mode=EndpointMode.DNSRR
    ),
    "more than the": container(env=tuple(f"V{i}={'x' * 1000}" for i in range(600))),
}


def test_a_valid_service_is_accepted() -> None:
    validate.check_service(VALID)
    validate.check_service(
        ports(PortConfig(target_port=80, publish_mode=PublishMode.HOST), mode=EndpointMode.DNSRR)
    )


@pytest.mark.parametrize("sentence", UNSOUND)
def test_invalid_services_are_refused_with_a_message(sentence: str) -> None:
    with pytest.raises(InvalidArgument) as refusal:
        validate.check_service(UNSOUND[sentence])
    assert sentence in str(refusal.value)
