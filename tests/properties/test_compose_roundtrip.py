"""Any stack that is printed and read again is the same stack."""

import re
from typing import Any

from hypothesis import given, settings
from hypothesis import strategies as st

from cli.compose import Stack, load_stack, write_stack
from cli.compose import stack as s
from tests.support.runs.campaign import examples

# Any text, including what YAML or Compose could misread. No control characters: YAML cannot represent all of them.
TEXT = st.one_of(
    st.text(st.characters(codec="utf-8", exclude_characters="\0"), max_size=20),
    st.sampled_from(
        ["", "0440", "1e3", "yes", "null", "~", "12:30", "$A", "${A}", "$$", "<<", "- a", "a: b", "#"]
    ),
    st.sampled_from(
        ["2030-01-01", "0o7", "1_000", "'", '"', "\u201cx\u201d", "a\r\nb", " a ", "!x", "&a", "*a", "\t"]
    ),
)
WORD = st.from_regex(r"[a-z][a-z0-9_.-]{0,8}", fullmatch=True)
WORDS = st.lists(WORD, max_size=3, unique=True).map(tuple)
TEXTS = st.lists(TEXT, max_size=3).map(tuple)
LABELS = st.dictionaries(TEXT.filter(bool), TEXT, max_size=3)
NUMBER = st.integers(0, 1 << 40)
DURATION = NUMBER.map(s.Nanoseconds)
SIZE = NUMBER.map(s.Bytes)
MODE = st.integers(0, 0o7777).map(s.FileMode)
PATH = WORD.map(lambda word: f"/{word}")


def maybe(strategy: st.SearchStrategy[Any]) -> st.SearchStrategy[Any]:
    return st.none() | strategy


def amounts() -> st.SearchStrategy[s.ComposeAmounts]:
    cpus = st.sampled_from(["", "0.5", "2"])
    return st.builds(s.ComposeAmounts, cpus=cpus, memory=SIZE, pids=st.just(0))


UPDATE = st.builds(
    s.ComposeUpdateConfig,
    parallelism=maybe(NUMBER),
    delay=DURATION,
    failure_action=st.sampled_from(["", "pause", "rollback"]),
    monitor=DURATION,
    max_failure_ratio=st.floats(0, 1),
    order=st.sampled_from(["", "start-first"]),
)
DEPLOY = st.builds(
    s.ComposeDeploy,
    mode=st.sampled_from(["", "replicated", "replicated-job"]),
    replicas=maybe(NUMBER),
    labels=LABELS,
    endpoint_mode=st.sampled_from(["", "vip", "dnsrr"]),
    update_config=maybe(UPDATE),
    resources=st.builds(s.ComposeResources, amounts(), amounts()),
    restart_policy=maybe(
        st.builds(
            s.ComposeRestartPolicy,
            st.sampled_from(["", "any"]),
            maybe(DURATION),
            maybe(NUMBER),
            maybe(DURATION),
        )
    ),
    placement=st.builds(s.ComposePlacement, st.just(("node.role == worker",)), max_replicas_per_node=NUMBER),
)
HEALTH = st.builds(
    s.ComposeHealthCheck,
    TEXTS.map(lambda words: ("CMD", *words)),
    maybe(DURATION),
    maybe(DURATION),
    retries=maybe(NUMBER),
)
VOLUME = st.one_of(
    st.builds(
        s.ComposeServiceVolume,
        st.just("bind"),
        PATH,
        PATH,
        st.booleans(),
        maybe(st.builds(s.ComposeBindOptions, st.just("rshared"))),
    ),
    st.builds(
        s.ComposeServiceVolume,
        st.just("tmpfs"),
        target=PATH,
        tmpfs=maybe(st.builds(s.ComposeTmpfsOptions, NUMBER, maybe(MODE))),
    ),
    st.builds(s.ComposeServiceVolume, st.just("volume"), st.just("known"), PATH),
)
PORT = st.builds(
    s.ComposePort,
    st.integers(1, 65535),
    st.integers(0, 65535),
    st.sampled_from(["tcp", "udp"]),
    st.sampled_from(["ingress", "host"]),
    st.sampled_from(["", "127.0.0.1", "fd00::1"]),
)
FILE = st.builds(
    s.ComposeServiceFile, st.just("known"), TEXT, st.sampled_from(["", "0", "010"]), mode=maybe(MODE)
)
SERVICE = st.builds(
    s.ComposeService,
    image=st.just("nginx:1.27"),
    command=TEXTS,
    entrypoint=TEXTS,
    environment=st.dictionaries(WORD, maybe(TEXT), max_size=3),
    labels=LABELS,
    hostname=TEXT,
    user=TEXT,
    ports=st.lists(PORT, max_size=3, unique=True).map(tuple),
    volumes=st.lists(VOLUME, max_size=3).map(tuple),
    networks=st.dictionaries(st.just("known"), st.builds(s.ComposeServiceNetwork, WORDS)),
    secrets=st.lists(FILE, max_size=2).map(tuple),
    depends_on=st.dictionaries(
        st.just("known"),
        st.builds(s.ComposeDependency, st.sampled_from(["service_started", "service_healthy"])),
    ),
    deploy=DEPLOY,
    healthcheck=maybe(HEALTH),
    logging=maybe(st.builds(s.ComposeLogging, st.sampled_from(["", "local"]), st.just({"max-size": "1m"}))),
    restart=st.sampled_from(["", "no", "always", "on-failure:3"]),
    stop_grace_period=maybe(DURATION),
    tty=st.booleans(),
    init=maybe(st.booleans()),
    cap_add=WORDS,
    ulimits=st.dictionaries(st.just("nofile"), st.builds(s.ComposeUlimit, st.just(1), st.integers(1, 9))),
    shm_size=SIZE,
    devices=WORDS,
    privileged=st.booleans(),
    pid=st.sampled_from(("", "host")),
    blkio_config=st.builds(
        s.ComposeBlkio,
        device_read_bps=st.tuples(st.builds(s.ComposeDeviceRate, WORD, st.integers(0, 1 << 40))),
    ),
    pull_policy=st.sampled_from(("", "always", "never")),
    oom_score_adj=st.integers(-1000, 1000),
)
STACK = st.builds(
    Stack,
    name=st.just("") | WORD,
    services=st.dictionaries(WORD, SERVICE, max_size=2).map(
        lambda found: {"known": s.ComposeService("a"), **found}
    ),
    networks=st.builds(s.ComposeNetwork, TEXT, internal=st.booleans(), labels=LABELS).map(
        lambda each: {"known": each}
    ),
    volumes=st.builds(s.ComposeVolume, TEXT, labels=LABELS).map(lambda each: {"known": each}),
    secrets=st.builds(s.ComposeFile, TEXT, content=TEXT, labels=LABELS).map(lambda each: {"known": each}),
)


@settings(max_examples=examples(100))
@given(STACK)
def test_a_printed_stack_is_the_same_when_it_is_read(stack: Stack) -> None:
    printed = write_stack(stack)
    again = load_stack(["-"], {}, lambda path, required=True: printed.encode() if path == "-" else None, "/")
    assert again.stack == stack
    assert not re.search("^  *\t", printed)
