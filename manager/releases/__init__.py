"""The releases of stacks: what each deploy has changed, how that ended, and what a rollback restores. Pure.

A deploy or a rollback of a stack stores a `Release` in its own transaction. The leader stores the outcome of each
service that it changed in the transaction that ends that rollout, so no later state can alter it.

* `stacks`: finds the services and the history of a stack.
* `records`: stores deploys, rollbacks and changes of images. `changed_settings` names what they have changed.
* `returning_images`: warns of a deploy that brings back an image that was rolled back.
* `last_deploy`: the record that release 0.6.0 keeps on each service. It is read until a release is stored.
* `outcomes`: when a service, and with it its release, has succeeded or failed.
* `recorder`: the planner that stores outcomes, and deletes the history of a removed stack.
* `rollback_plan`: which services a rollback restores, and which it skips.
* `created_services`: takes routes and ports back from those that it skips because they are new.
* `automatic_rollback`: lets a planner fail a release, and roll it back.
* `error_watches`: opens the watches of `--update-max-errors` for a release or a new image. `error_watcher`: the planner
  that ends them, by `error_judge`, from the answers in `route_counts` and the excuses in `outages`.

What always holds:

* A release fails only for a service that it has changed.
* An outcome is stored once. Only a further part of the same deploy reopens a release.
* No automatic rollback takes a service from files on which it has served.
* Timers are not stored. A new leader restarts them.

Outcomes are stored because they cannot be worked out later from the surviving tasks. The leader judges, because a
command may be detached or interrupted. One object for each stack would conflict with every deploy. A release names
revisions, because whole specs would have to keep their secrets and images too; so an old release may be listed but not
restorable. Changes of images outside deploys are no releases, as Docker's client updates one service at a time.
"""
