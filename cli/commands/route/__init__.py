"""`covey route`: the host names that the nodes serve by HTTP and HTTPS.

`group` lists them; `certificates` has the commands that say where their certificates come from. A service gets its
routes by `--route`, not here.
"""
