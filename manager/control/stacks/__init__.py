"""Deploys stacks: creates and updates everything that belongs to one at once.

* `deploy` compares what a stack should consist of with what stands, and writes the difference into a draft. A dry run
  uses the same function, so a plan says what would happen.
* `anonymous_volumes`: those of a Compose project get names, so that they outlive their tasks.
* `kept_settings`: what a redeployed service keeps, because no stack file can say it.
* `kept_versions`: the data of secrets and configs that stays, because it was set by hand.
* `known_warnings` stores which harmless warnings a deploy had, so that the next one leaves them out.
* `rollback` returns a stack to an earlier release, as `manager.releases` plans it.
* `follow_ups`: the planner that rolls back a release with `--rollback-on-failure`, or prunes after it.
* `makers`: which command made a stack, and what the other one may do to it.
* `name_clashes` warns of DNS names that a deploy makes ambiguous.
* `order` decides which updates a deploy holds back for the services that they depend on.
* `parts` divides a stack that is too large for one log entry.
* `stack_server` serves the requests.
"""
