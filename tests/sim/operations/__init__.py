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
"""
