"""Updates of services and releases of stacks: which changes need new tasks, and what a rollback returns to.

* `task_changes`: which changes need new tasks.
* `history`: the previous revision of a service.
* `canaries`: what a trial keeps in force.
* `stable_revision`: the revision by which a service works during a trial.
* `error_limits`: the limit on server errors after an update.
* `lingering`: how long a task that is to stop goes on serving.
* `releases`: which releases of a stack a rollback undoes.
* `paused_releases`: whether the advice for a paused update is the rollback of its stack.
* `known_warnings`: the harmless warnings of a stack's last deploy.
"""
