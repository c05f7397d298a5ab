"""What managers ask registries, and the cluster's logins there, for services without credentials of their own.

* `image_lookups`: asks which image a tag stands for.
* `tag_digests`: checks with a HEAD request whether that has changed.
* `logins`: keeps the logins in the state, and decides which node may have which one.
* `login_server`: serves the requests, and asks registries whether a login is right.

A login is part of the `Cluster`, not of the services. So a new password replaces no task, and counts for every pull that
begins after it: agents ask for the login each time they pull.
"""
