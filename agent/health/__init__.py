"""Health checks of containers: when to run them, and what their results mean.

A health check is a command that runs inside the container again and again; exit code 0 means healthy. The rules are
Docker's, so an image's HEALTHCHECK works as its author intended.

* `check.py`: what to run and how often, from the service's spec and the image, field by field.
* `monitor.py`: the health of one container. It is STARTING until a check passes, and UNHEALTHY after a number of
  failures in a row. Failures within the start period do not count, unless a check has passed before. Nor do those of
  early checks, which Docker does not have: they find a container healthy before the start deadline of an update.
* `health_checks.py`: the checks of all containers on the node: which one is next, and how many run at once.

Nothing here runs a command or reads a clock: a `Probe` goes out, a `ProbeFinished` comes back, and the time is an
argument. If a check could not be run, that says nothing about the container, so its health does not change; if it
lasts, the task's status shows the reason. After a restart of the agent, the first checks are spread over an interval,
so that five hundred containers are not checked in the same second.
"""
