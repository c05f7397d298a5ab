"""The `covey` command. It works like `docker swarm`, `node`, `service` and `network`.

A command has four steps, each in its own package:

1. `parse` reads the options. Wrong ones are refused with exit code 2 before anything is sent. Pure.
2. `spec` builds specs from them. Pure.
3. `commands` calls the API through `covey.client`, and decides as little as possible.
4. `show` formats the results. Pure, except for the progress display.

The modules here are what several groups of commands share: rows of flags (`*_options`), waiting for a change (`wait_for`,
`converge`, `last_output`), finding what people name (`nodes`, `find_task`), printing lists (`print_*`), and the hints
for commands and flags of Docker that Covey lacks (`docker_words`, `compose_words`). Work of many steps has
packages of its own: `deploy` for stacks, `projects` for Compose, `moves` for volumes, `drain` and `recovery` for nodes,
and `hosts`, which installs and patches through ssh. None of these imports `commands`. Nor does the
work of single commands: `change_roles`, `cluster_backup`, `task_copy`, `port_forwarder` and `report_contents`.

`compose` reads stack files, and `migration` imports a Docker Swarm; neither knows the commands. `source_archive` packs
the source from which hosts build their package.

`app` has the command tree, the exit codes, and the one place where errors become messages. Other packages add
commands (such as `covey dev`) by entry points of the group `covey.commands`; nothing of them is imported here.
`help_layout` and `option_headings` arrange the help, and `completion` answers the Tab key. `api_calls` runs the calls of
a command, and `host_list` chooses one of several managers for it.

Most of a command's time goes into imports. So groups import a command only when it runs (`lazy_group`), and large
packages that few commands need, such as certificates, Docker's JSON or the progress display, are imported by the function
that uses them. `tests/shape/test_command_imports.py` lists what plain commands must not load.

Rules: flags are called as in Docker, and mean the same. An error is one sentence on stderr, with the value and
the remedy. stdout is for results: tables, a JSON array with `--format json`, ids with `-q`. A command that takes
long shows its progress, has a time limit, and can be interrupted without stopping the operation in the cluster.
"""
