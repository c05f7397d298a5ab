"""Variables of a project that have `{{`. Compose has no templates, and Covey fills in those that it knows."""

import re

from msgspec.structs import replace

from covey.errors import InvalidArgument
from covey.model.specs import ServiceSpec
from covey.model.templates import template

from .problems import Problems

_OWN_FIELD = re.compile(r"\{\{[^}]{0,20}\.(Service|Node|Task)\.")


def with_literal_variables(spec: ServiceSpec, key: str, problems: Problems) -> ServiceSpec:
    """Return a service whose variables reach the program as they are written, unless they are templates of Covey's.

    Many programs take templates of their own, such as `{{range .}}{{.Message}}{{end}}`.
    """
    env = list[str]()
    for variable in spec.task.container.env:
        name, equals, value = variable.partition("=")
        try:
            template.check(name, value)
        except InvalidArgument:
            if _OWN_FIELD.search(value):
                path = ("services", key, "environment", name)
                said = f"this is not a Covey template, so it is kept as text; valid fields: {', '.join(template.FIELDS)}"
                problems.warn(problems.place_of(path), path, said)
            value = template.escaped(value)
        env.append(f"{name}{equals}{value}")
    return replace(spec, task=replace(spec.task, container=replace(spec.task.container, env=tuple(env))))
