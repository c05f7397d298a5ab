"""Small builds with today's syntax, each with a change after which it is built again. `base` is a busybox."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

Flags = Mapping[str, str | tuple[str, ...]]


@dataclass(frozen=True)
class Case:
    """`change` is a shell command in the context, and `then` replaces `flags`. `../more` and `../token` exist.

    `base` is a Dockerfile in the context that is built first, as `parent`. Covey `says` so if the versions of buildah in
    `lacking` cannot give Docker's image. If Debian 13's BuildKit lacks the syntax, it builds `same_as`, which by Docker's
    reference means the same.
    """

    dockerfile: str
    change: str = "echo 2 >a"
    files: str = ""
    flags: Flags = field(default_factory=dict[str, str])
    then: Flags | None = None
    base: str = ""
    says: str = ""
    lacking: tuple[str, ...] = ("debian12",)
    same_as: str = ""
    is_cached: bool = True


def argument(dockerfile: str, first: str = "one", second: str = "two", **others: Any) -> Case:
    return Case(dockerfile, "", "", {"build_arg": (f"V={first}",)}, {"build_arg": (f"V={second}",)}, **others)


def edit(old: str, new: str, file: str = "Dockerfile") -> str:
    return f"sed -i 's|{old}|{new}|' {file}"


DEBIANS = ("debian12", "debian13")
ALL = (*DEBIANS, "newest")
MORE: Flags = {"build_context": ("more=../more",)}
SECRETS = "mkdir certs; echo s >.env; echo s >certs/site.pem; echo c >certs/list; "

CASES = {
    "argument in ENV": argument('FROM base\nARG V\nENV URL=$V\nCMD ["sh"]'),
    "argument in LABEL": argument("FROM base\nARG V\nLABEL v=${V}\nCOPY a /"),
    "argument in USER and EXPOSE": argument("FROM base\nARG V\nUSER $V\nEXPOSE $V", "81", "82"),
    "argument in paths": argument("FROM base\nARG V\nWORKDIR /$V\nCOPY a ./${V:-x}.txt"),
    "argument by another": argument('FROM base\nARG V\nARG W="<$V>"\nENV W=$W'),
    "argument of the parent stage": argument("FROM base AS one\nARG V\nFROM one\nENV E=$V\nRUN echo $V >/v"),
    "argument that chooses a stage": argument(
        "ARG V\nFROM base AS One\nRUN touch /1\nFROM base AS two\nRUN touch /2\nFROM ${V}\nCOPY a /"
    ),
    "ENV that reads what it sets": Case(
        "FROM base\nENV abc=src\nENV abc=in def=$abc\nRUN --mount=type=bind,target=/$def cp /src/a /$def-$abc",
    ),
    "ENV that reads what it sets, in COPY": Case("FROM base\nENV f=a\nENV f=d g=$f\nCOPY $g /$f"),
    "argument after ENV": argument(
        "FROM parent AS one\nARG V\nRUN echo $V >/1\nCOPY a /$V\nFROM one\nRUN echo $V >/2\nARG V\nLABEL v=$V",
        base="FROM base\nENV V=old",
    ),
    "commands with a SHELL": Case(
        'FROM parent\nCMD echo "é $A"\nSHELL ["/bin/sh", "-xc"]\nENTRYPOINT exec old',
        edit("old", "new"),
        base='FROM base\nSHELL ["/bin/ash", "-ec"]',
    ),
    "folders above a mount": Case(
        "FROM base\nUSER node\nWORKDIR /own\n"
        "RUN --mount=type=cache,target=.cache/deep/pip --mount=source=a,target=/bin/a cp /bin/a .\n"
        "RUN mkdir -p .cache/deep/other"
    ),
    "two arguments in a line": argument("FROM base\nARG U=u V\nENV E=$U$V"),
    "default of an argument": Case("ARG V=old\nFROM base\nARG V\nENV E=$V", edit("old", "new")),
    "arguments of the platform": Case(
        "FROM --platform=$BUILDPLATFORM base\nARG TARGETARCH\nENV A=$TARGETARCH\nCOPY a /a-$TARGETARCH"
    ),
    "labels of the command": Case(
        "FROM base\nCOPY a /",
        "",
        flags={"label": ("l=1",)},
        then={"label": ('m="$a" \\ b\nc', "e=")},
    ),
    "owner": Case("FROM base\nCOPY --chown=11:11 a d /to/", edit("11:11", "12:12")),
    "mode": Case("FROM base\nCOPY --chmod=600 a /", edit("600", "755")),
    "modes, links and names": Case(
        "FROM base\nCOPY . /app", "chmod +x a; ln -sfn a link; mv d/b d/c; mkdir empty", "ln -s d link"
    ),
    "source behind a link": Case("FROM base\nCOPY link/b l* /to/", "echo 2 >d/b", "ln -s d link"),
    "wildcards": Case('FROM base\nCOPY ["*.txt", "d/?", "/to/"]', "echo 2 >y.txt", "echo 1 >x.txt"),
    "archive": Case("FROM base\nADD d.tar /to/", "echo 2 >d/b; tar cf d.tar d", "tar cf d.tar d"),
    "ignored files": Case(
        "FROM base\nCOPY . /app",
        "echo d >>.dockerignore",
        SECRETS + "printf '.env\\n**/*.pem\\n' >.dockerignore",
    ),
    "exceptions": Case(
        "FROM base\nCOPY . /app", files=SECRETS + "printf '*\\n!a\\n!certs/list\\n' >Dockerfile.dockerignore"
    ),
    "mount without ignored files": Case(
        "FROM base\nRUN --mount=type=bind,target=/src cp -r /src /app",
        files=SECRETS + "printf '.env\\n**/*.pem\\n' >.dockerignore",
    ),
    "mount that is written to": Case(
        "FROM base\nRUN --mount=type=bind,target=/src,rw rm -r /src/d && touch /src/made && ls /src >/seen\n"
        "COPY . /app"
    ),
    "relative mount": Case(
        "FROM base\nWORKDIR /app\nRUN --mount=type=bind,source=a,target=a \\\n  # why\n  cp a installed"
    ),
    "mount without a type": Case("FROM base\nARG S=d\nRUN --mount=src=$S,dst=/s cp /s/b /b", "echo 2 >d/b"),
    "mounted stage": Case(
        "FROM base AS one\nCOPY a /out/\nFROM base\nRUN --mount=type=bind,from=one,source=/out,target=/in cp /in/a /"
    ),
    "mounted stage from the cache": Case(
        "FROM base AS one\nRUN echo 1 >/one\nFROM base\nCOPY a /\n"
        "RUN --mount=type=bind,from=one,target=/in cat /in/one /a >/both"
    ),
    "mounted stage that is written to": Case(
        "FROM base AS one\nCOPY a d /out/\nFROM base\n"
        "RUN --mount=type=bind,from=one,source=/out,target=/in,rw rm /in/a\nCOPY --from=0 /out /out"
    ),
    "mounted image": Case(
        "FROM base\nRUN --mount=type=bind,from=parent,target=/in cp /in/a /", base="FROM base\nCOPY a /"
    ),
    "mounted context": Case(
        "FROM base\nRUN --mount=type=bind,from=more,target=/in cp /in/m /\nCOPY --from=more m /copied",
        "echo 2 >../more/m",
        flags=MORE,
    ),
    "cache and secret": Case(
        "FROM base\nCOPY a /\nRUN --mount=type=cache,target=/cache --mount=type=secret,id=t "
        "touch /cache/x && cat /a /run/secrets/t >/both",
        flags={"secret": ("id=t,src=../token",)},
    ),
    "stages and a target": Case(
        "FROM base AS unused\nRUN false\nFROM base AS Build\nCOPY a /\nFROM scratch AS app\n"
        "COPY --from=build /a /\nFROM base\nRUN false",
        flags={"target": "app"},
    ),
    "changed base": Case(
        "FROM parent\nRUN echo $E >/e", edit("old", "new", "Base"), base="FROM base\nENV E=old"
    ),
    "triggers": Case("FROM parent\nRUN cp /a /b", base="FROM base\nONBUILD COPY a /"),
    "trigger with an argument": argument(
        "FROM parent\nCOPY a /", base="FROM base\nONBUILD ARG V\nONBUILD ENV E=$V", is_cached=False
    ),
    "settings": Case(
        'FROM base\nSHELL ["/bin/sh", "-ec"]\nHEALTHCHECK --interval=5s CMD true\nSTOPSIGNAL SIGINT\n'
        'ENTRYPOINT ["sleep"]\nCMD ["5"]',
        edit("5", "7"),
    ),
    "start interval": Case(
        "FROM parent AS one\nCOPY a /\nFROM one", base="FROM base\nHEALTHCHECK --start-interval=2s CMD true"
    ),
    "locked caches": Case(
        "FROM base\nCOPY a /"
        + "\nRUN --mount=type=cache,dst=/c,sharing=locked --mount=type=cache,dst=/e,sharing=locked ls -A /c >>/b"
        * 2
    ),
    "own volume": Case(
        "FROM base\nVOLUME /data\nCOPY a /\nRUN mkdir -p /data && cp /a /data && chown 77 /data"
    ),
    "volume of the base": Case(
        "FROM parent\nRUN echo x >/data/added\nCOPY a /",
        base="FROM base\nRUN mkdir /data\nVOLUME /data",
    ),
    "link": Case("FROM base\nCOPY --link a /to/"),
    "here-documents": Case(
        "FROM base\nCOPY a /\nRUN <<EOF\ncp /a /b\necho from >>/b\nEOF\nCOPY <<EOF /c\nFROM text\nEOF",
        says="lacks a here-document (line 3:",
    ),
    "here-document that is not needed": Case("FROM base AS dev\nRUN <<EOF\nfrom x\nEOF\nFROM base\nCOPY a /"),
    "parents": Case(
        "FROM base\nCOPY --parents a **/b d/./e/* /to/",
        files="mkdir d/e; touch b d/c d/e/b",
        same_as="FROM base\nCOPY a b /to/\nCOPY d/b /to/d/\nCOPY d/e /to/d/e\nCOPY d/e /to/e",
    ),
    "parents of a stage": Case(
        "FROM base AS one\nCOPY a /s/\nFROM base\nCOPY --from=one --parents /s/a /to/",
        says="lacks --parents for this source (line 4:",
        lacking=DEBIANS,
        same_as="FROM base\nCOPY a /to/s/",
    ),
    "exclusions": Case(
        "FROM base\nADD --exclude=b --exclude=*.md a* d /to/",
        edit("=b", "=var"),
        "mkdir d/var; touch d/var/x a.md d/key; tar cf a.tar d; echo d/key >.dockerignore",
        same_as="FROM base\nADD a a.tar d/b /to/",
    ),
    "exclusions of a stage": Case(
        "FROM base AS one\nCOPY . /s\nFROM base\nCOPY --from=one --exclude=b /s/link /to\n"
        "COPY --from=one --exclude=x /s/a /file",
        edit("=b", "=var"),
        "mkdir d/var; touch d/var/x; ln -s d link",
        says="lacks --exclude for this source (line 4:",
        same_as="FROM base\nCOPY d/b /to/\nCOPY a /file",
    ),
    "wildcards without a match": Case(
        "FROM base\nCOPY .npmrc* /no/\nCOPY x* a /one\nCOPY y* /to/", "touch y"
    ),
    "wildcard without a match in a stage": Case(
        "FROM base\nCOPY a /\nCOPY --from=base /x* /to/", says="if a wildcard matched nothing", lacking=ALL
    ),
    "wildcards of Go": Case("FROM base\nCOPY [!a]* d/* /to/", files="touch '!' z 'd/[id].js'"),
    "owner of WORKDIR": Case(
        "FROM parent\nWORKDIR /app/x\nCOPY a ./\nRUN mkdir made\nWORKDIR /bin\nUSER root\nWORKDIR /srv\n"
        "COPY --chown=node a .\nUSER 7\nWORKDIR last\nUSER unknown\nWORKDIR /u",
        base="FROM base\nUSER node",
    ),
    "ranges of ports": argument(
        "FROM base\nARG V\nEXPOSE $V 53/UDP 10000-20000/udp", "80-82", "81-83 8080:90"
    ),
    "options of mounts": Case(
        "FROM base\nARG TARGETVARIANT\nWORKDIR /src\nRUN --mount=type=bind,source=. "
        "--mount=type=cache,id=$TARGETVARIANT,target=/c,sharing=private --mount=type=tmpfs,target=/t,size=1MB "
        "--mount=type=secret,target=/run/t,required cat a /run/t >/a && stat -fc %b /t >/size",
        flags={"secret": ("id=t,src=../token",)},
    ),
    "a cache below another": Case(
        "FROM base\nWORKDIR /app\nRUN --mount=type=cache,target=/app/inner touch inner/f\nCOPY a /\n"
        "RUN --mount=type=cache,target=/app find /app -mindepth 1 ! -name buildah-cache-lockfile >/seen"
    ),
    "files under mounts": Case(
        "FROM base\nCOPY . /app\nRUN --mount=type=cache,target=/app/d/new --mount=type=tmpfs,target=/app/d "
        "--mount=source=d/b,target=/app/a --mount=source=a,target=/app/new ls /app/d >/seen; cat /app/a >>/seen"
    ),
    "unknown files under mounts": Case(
        "FROM base\nRUN mkdir -p /x/y /tmp\nRUN --mount=type=cache,target=/x/y --mount=type=tmpfs,target=/new "
        "--mount=type=tmpfs,target=/tmp true\nCOPY a /",
    ),
    "copied here-document": argument("FROM base\nARG V\nCOPY <<EOF /f\n\\$HOME '$V' \\\\\nEOF"),
    "what Debian 13 lacks": Case(
        "FROM base\nCOPY --chmod=+x a /\nADD --unpack=false a /b",
        says="ADD --unpack (line 3: run tar",
        lacking=ALL,
        same_as="FROM base",
    ),
    "no network": Case(
        "FROM base\nCOPY a /\nRUN --network=none cp /a /b", says="lacks RUN --network (line 3:"
    ),
}
