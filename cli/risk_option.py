"""`--accept-risk`: makes a change that the cluster would refuse as risky."""

from dataclasses import replace

import click

from covey.wire.accepted_risks import noting_accepted_risks

from .app import print_notes


def _accept_risk(ctx: click.Context, _param: click.Parameter, is_given: bool) -> None:
    if is_given:
        ctx.obj = replace(ctx.obj, accepts_risk=True)
        ctx.with_resource(
            noting_accepted_risks(lambda risks: print_notes(f"accepted: {each}" for each in risks))
        )


accept_risk_option = click.option(
    "--accept-risk",
    is_flag=True,
    expose_value=False,
    callback=_accept_risk,
    help="Make the change even if the cluster refuses it as risky, as when a task would lose its data.",
)
