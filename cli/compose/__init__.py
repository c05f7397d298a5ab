"""Stack files: reads them into a typed stack, and turns that into specs.

```python
loaded = load_stack(["stack.yml"], os.environ, read_file, os.getcwd())
for warning in loaded.warnings:
    print(warning)  # stack.yml:12:5: services.web.links: this has no effect
specs = convert(loaded, "shop", read_file)  # networks, secrets and configs with their data, services
```

`load_stack` takes what `docker stack deploy` takes, and today's Compose specification. It raises `StackError`, which
names all problems with file, line, column and key. The steps, each in a file of its own:

text → `tree` (YAML with places) → `variables` (from `variable_sources`) → `layers` (the definitions of each name, in all
files) → `read_service` and its neighbours (`stack`, the typed form) → `merge` → `check` → `grants` → `convert` (specs as
`docker stack deploy` would create them), or `write` (a stack file again).

`manager_checks` runs the managers' validation early, and finds the key for what it refuses.
`guesses` refuses a deploy that would guess a value that matters.
`dropped_keys` finds what protected a network or a volume until a later file replaced it.
`stray_limits` finds allow lists, logins, backups and the like in places where they have no effect.
`bridge_options` honours or refuses the options of bridge networks that protect.
For `covey compose`, `project` finds the files, and `load_project` reads them by Compose's rules where these differ;
`literal_variables` is only for projects.

Nothing here talks to a cluster, and only `files` reads files.

What Docker accepts gives the same services, networks, secrets and configs, except that Covey honours what it has:

* the address of a published port (Docker publishes on all), `tmpfs`, `shm_size`, `security_opt`, `group_add`, `dns_opt`,
  `depends_on`, `container_name`, subnets with gateways, `restart: "no"`, an empty `entrypoint`, the aliases of
  `links`, `network_mode: none`, and with a grant `network_mode: host`;
* variables from the file `.env` beside the stack, and defaults in defaults: `${A:-${B}}`;
* of several files, `!reset`, `!override`, and what `merge` says.

A key that Covey cannot honour is refused if ignoring it would leak something or give a wrong result.

Accepted as well: `name`, `build`, `include`, `extends`, `profiles`, `depends_on` with conditions, `env_file` with
`required`, secrets and configs from `content` and `environment`, reserved `devices` and `gpus` as generic resources,
`scale`, `cpus`, `mem_limit`, `mem_reservation`, `pids_limit`, `blkio_config`, the keys of `grants`, true and false as
labels, numbers in quotes, keys without a value, and `x-` everywhere.
"""

from .convert import check_convertible, convert
from .files import read_file
from .grants import needed_grants
from .guesses import DeployScope
from .load import LoadedStack, load_project, load_stack, project_name
from .problems import Place, Problem, StackError
from .project import Project, ProjectOptions, find_project
from .stack import Stack
from .write import write_stack

__all__ = [
    "load_stack",
    "find_project",
    "load_project",
    "project_name",
    "Project",
    "ProjectOptions",
    "convert",
    "check_convertible",
    "needed_grants",
    "write_stack",
    "read_file",
    "DeployScope",
    "LoadedStack",
    "Stack",
    "StackError",
    "Problem",
    "Place",
]
