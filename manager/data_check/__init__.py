"""The one check of what a change does to data, for every request and for `--plan`. Pure.

It compares the view before a change with the draft after it, in the change's transaction, and asks one question: which
files will each slot have at each path, and are they the ones that it has now? Its results are `covey.model.risks.Risk`s.

* `check`: finds the services that a draft concerns, and turns their risks into warnings or a refusal.
* `risks`: whether the cluster warns of risks or refuses them.
* `slot_files`: slots that will have other, older or no files. `manager.volumes.held_files` says what they have now.
* `old_copies`: slots that have no data at a path yet, and will get an old copy there.
* `better_copies`: volumes that begin empty although their data has a copy, and removed nodes that have the best one.
* `copied_folders`: slots that get a current copy of their folder, which is no risk.
* `data_directories`: databases that will look for their files in another directory.
* `forecast`: which slots a service will have, and which node and files each will get.
* `servers`: databases that get a second copy, or share the files on a file server.
* `replicas`: other services that get a second copy of a volume, and the copies that scaling down leaves.
* `texts`: what each risk is called, and its remedy.

Invariants:

* A risk is reported once, by the change that causes it. What would happen without the change is not its risk.
* What the user has declared or asked for is no risk: `separate`, a limited `--data-wait`, a restore, `compose up -V`.
* A risk that the user has accepted does not return as a problem that asks for acceptance.
* Nothing automatic is refused. Of the planners, only rollbacks call this (`manager.orchestrator.rollback_data`).
"""
