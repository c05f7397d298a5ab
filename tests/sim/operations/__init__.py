"""The profile "operator": somebody types commands at random across all features, and is promised what the docs say.

* `stack` draws the services of a run, and the edits that people make to them.
* `commands`, `data_commands` and `backup_commands` are what the operator can type. They call the managers' own functions.
* `operator` chooses the commands, and sends them.
* `told` is what the operator believes of each service, from what was typed and answered.
* `promise` is the base of the checkers: `versions`, `addresses`, `replicas`, `data`, `backups` and `jobs`.
* `destination` keeps the scheduled backups. The product makes them, with the stand-ins in `catalog`.
* `world` runs all this under faults, and lists the checkers.

Checkers look at containers, at the network tables of nodes, and at what `ps` and `inspect` would show. They import
nothing that plans or decides, so a wrong rule in the product is not also the rule of its test.

Dumps, damaged files and the cluster's own series are not simulated. To add a feature:

* An option of services is an edit in `stack`, listed in `edited`.
* A command is a function in `commands` or `backup_commands`, listed in `COMMANDS` or `BACKUP_COMMANDS` of `operator`.
* A state that only a person can end needs its command in `_MENDS` of `operator`, and a case in `is_stuck` of `world`.
* A promise of the docs is a subclass of `Promise` with that sentence as its docstring, listed in `PROMISES` of `world`.
  Plant a bug in `tests/sim/test_operator.py` to see that it can fail.

If a promise and the product disagree, the docs decide. Give each exception to a promise its reason.
"""
