"""The bounds of the list of problems."""

problems_listed_max = 500  # in the answer to `covey cluster status`; the worst are kept
problem_restarts = 3  # failures in a slot, each after a longer run, that are a problem
problem_restarts_window_s = 900  # if they fall within this time
problem_event_shown_s = 86_400  # how long an automatic rollback, or a start without data, is a problem
problem_root_expiry_days = 30  # the end of the root certificate is a problem this long before
