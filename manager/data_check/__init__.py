"""The one check of what a change does to data, for every request and for `--plan`. Pure.

It compares the view before a change with the draft after it, in the change's transaction. It reads two specs, the
bindings and the volumes, and foresees nothing that the scheduler will do. `covey.model.risks.RiskKind` has its rules.

* `check`: applies the rules to a draft, and turns their risks into warnings or a refusal.
* `comparison`: the two specs of a service, and the volumes that each gets.
* `paths`: other files or another data directory at a path.
* `versions`: an earlier image of a database, and another major version of PostgreSQL with the steps to it.
* `placement`: services that are kept off their volumes, change their scope, or begin a volume that has a copy.
* `databases`: replicas that cannot share a volume, second servers, and databases whose volume has no name.
* `nodes`: removed nodes, and folders that a move leaves.

Invariants:

* A risk is reported by service, and only by the change that adds it.
* What the user has declared or asked for is no risk: `separate`, a limited `--data-wait`, a restore, `compose up -V`.
* Accepting a risk frees only the folders that the change leaves. A task that is kept off its volume waits.
* Of the planners, only rollbacks call this (`manager.orchestrator.rollback_data`), and leave out what it reports.
"""
