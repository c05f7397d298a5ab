"""Commands and flags of Compose that `covey compose` does not have, with what to use instead."""

from .docker_words import DockerFlag

_JOB = "use covey compose run --rm SERVICE, which exits with the code of its command"
_TASK = "the service web of the project shop is shop_web"

COMPOSE_INSTEAD = {
    "compose attach": f"use covey compose logs -f SERVICE, or covey attach; {_TASK}",
    "compose bridge": "use covey compose config, which prints a file for covey stack deploy",
    "compose commit": "write the changes in a Dockerfile, and use covey compose up --build",
    "compose convert": "use covey compose config",
    "compose cp": f"use covey cp shop_web:/path . ({_TASK})",
    "compose create": "use covey compose up -d, with --scale SERVICE=0 for services that should not start yet",
    "compose events": "use covey events",
    "compose export": f"use covey cp shop_web:/ - for a tar archive of its files ({_TASK})",
    "compose images": "use covey compose ps, which shows the image of each task, or covey image ls",
    "compose kill": "use covey compose stop; stop_signal and stop_grace_period in the file control how it stops",
    "compose pause": "a paused container would still get requests; use covey compose stop",
    "compose port": "use covey compose ps, which shows the addresses of the services",
    "compose publish": "Covey publishes no projects; covey compose config prints one as a single file",
    "compose pull": "nodes pull what they need; covey compose up --pull always looks for newer images",
    "compose push": "use covey image push IMAGE; the cluster itself needs no registry for what it has built",
    "compose rm": "containers are removed automatically; covey compose down SERVICE removes a service",
    "compose stats": f"use covey stats, or covey stats shop_web ({_TASK})",
    "compose top": f"use covey top shop_web ({_TASK})",
    "compose unpause": "Covey pauses no containers; covey compose start starts what was stopped",
    "compose version": "it is a part of Covey; use covey version",
    "compose volumes": "use covey volume ls --filter label=com.docker.stack.namespace=PROJECT",
    "compose wait": f"covey compose up without -d ends when all tasks have; or {_JOB}",
}


def _switch(advice: str) -> DockerFlag:
    return DockerFlag(advice, ("false",), is_switch=True)


_IGNORED = DockerFlag("", ("true", "false"), is_switch=True)

_BY_NAMES = {
    "--no-color --quiet-pull --quiet-build --menu --attach-dependencies --orphans --force-rm -q --quiet --wait": _IGNORED,
    "-f --file -p --project-name --project-directory --env-file --profile": DockerFlag(
        "write this before the command, as in covey compose -f FILE -p NAME up"
    ),
    "-w --watch": _switch("only covey compose up has this option; or use covey compose watch"),
    "--abort-on-container-exit --abort-on-container-failure": _switch(_JOB),
    "--exit-code-from": DockerFlag(_JOB),
    "--attach --no-attach": DockerFlag("use covey compose up -d, and then covey compose logs -f SERVICE..."),
    "--always-recreate-deps": _switch("use --force-recreate"),
    "--no-recreate": _switch(
        "only what has changed is replaced; covey compose start starts services as they are"
    ),
    "--no-start": _switch("use --scale SERVICE=0 for services that should not start yet"),
    "--no-deps": _switch("only the services that you name are affected; leave it out"),
    "-t --timeout": DockerFlag("write stop_grace_period in the file"),
    "--wait-timeout": DockerFlag(
        "the wait has a built-in timeout; for a shorter one, use timeout SECONDS covey compose up -d"
    ),
    "--dry-run --plan": _switch(
        "only covey compose up and rollback have this option; covey compose ps shows what a command would act on"
    ),
    "--rmi": DockerFlag("images stay; remove them with covey image rm"),
    "--status --filter": DockerFlag("use covey stack ps --filter KEY=VALUE PROJECT"),
    "--until": DockerFlag("use --timestamps, and cut the output"),
    "--index": DockerFlag("use covey service logs TASK; covey compose ps lists the tasks"),
    "--privileged": _switch(
        "commands have the privileges of their container; write privileged or cap_add into the file"
    ),
    "--cap-add --cap-drop": DockerFlag("write cap_add or cap_drop into the file, or use covey run"),
    "--use-aliases": _switch(
        "a single container must not get the service's requests; give it a --name, by which it is found"
    ),
    "--env-from-file": DockerFlag("use -e NAME=VALUE, or env_file in the file"),
    "--pull": DockerFlag("write pull_policy in the file", ("policy", "missing")),
    "--remove-orphans": _switch("use covey compose up --remove-orphans"),
    "--push": _switch("use covey image push IMAGE after the build"),
    "--with-dependencies": _switch("name these services too, or none to build all"),
    "--ssh": DockerFlag("write ssh in build in the file"),
    "--builder -m --memory --provenance --sbom --check --print": DockerFlag(
        "build with that builder yourself, and load the image with covey image load"
    ),
    "--format": DockerFlag("the output format cannot be changed; leave it out", ("yaml", "table")),
    "-o --output": DockerFlag("use > FILE"),
    "--images --networks --profiles --models --variables --environment --hash": _switch(
        "only --services and --volumes list names; covey compose config prints all"
    ),
    "--no-interpolate --no-normalize --no-consistency --no-env-resolution --no-path-resolution": _switch(
        "the files are always printed as a deploy reads them; leave it out"
    ),
    "--resolve-image-digests --lock-image-digests": _switch(
        "up pins each image; covey service inspect shows the digest"
    ),
}
COMPOSE_FLAGS = {name: flag for names, flag in _BY_NAMES.items() for name in names.split()}
