"""The dashboard: the cluster as web pages, for the person who runs `covey dashboard`.

It is no part of coveyd. It listens on the caller's loopback, and calls a manager with the caller's rights.

* `command`: the command line. `covey --help` imports it, so it imports the rest only when it runs.
* `live_cluster`: the connection to a manager, and the read model that its change feed keeps up to date.
* `access`: the checks of token, `Host` and `Origin`, and the content policy.
* `server`: answers requests, and sends an open page again whenever it has changed.
* `confirmations`: carries out a form once, however often it is sent.
* `page`: what a page gets and returns. `rendering` fills `templates/` with it. `static/` has the style sheet and scripts.
* `charts` lays out plots, `usage_recorder` keeps their samples, and `log_lines` makes text of logs.
* `typed_times` reads the fields Since and Until.
* `history_reader` fetches the usage history that nodes keep, and `history_plots` draws it.
* `node_readings` asks nodes how full they are while somebody looks, and `node_use` sums that up.
* `pages`: one module for each kind of page, and the list of their paths.

Rules:

* It decides nothing: reasons, plans and differences come from the managers and `covey.wording`, as for `covey`.
* Templates escape everything; nothing is marked as safe. There are no inline scripts or styles.
* A page has a bounded size, however large the cluster is.

A web server on the managers would need accounts, a certificate that browsers trust, and another open port. An
application in the browser would need a build step, and a second copy of the wording. The token is in the path, because
browsers send the cookies of 127.0.0.1 to all its ports, where `covey port-forward` puts containers. Pages use
WebSockets, because each stream of server-sent events takes one of a browser's six connections.
"""
