"""Diagnostics (`covey service why`): why a service's tasks are where they are, or are pending, and what would help.

    explanation = await explainer.explain("web")      # or a task: its id, the beginning of its id, or web.3

Nothing is decided here. The scheduler's own filters (`manager.scheduler.feasibility`) say which nodes could take one
more task. The rest is read from the tasks: their statuses have what planners and agents said of them.

* `task_summary`: one task in a sentence: where it runs, what it waits for, how it ended, and what happened before it.
* `service_summary`: a service in a sentence, and what to do about it.
* `name_deadlock`: recognizes tasks that wait for each other to become healthy.
* `explainer`: takes a copy of the store, and explains it in another thread while the manager goes on.
"""
