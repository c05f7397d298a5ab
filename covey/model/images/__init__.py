"""Names of images, their platforms, and the registries and nodes that have them.

* `reference`: `[registry/]repository[:tag][@digest]`.
* `registries`: how a host reaches registries.
* `platforms`: whether a node matches an image's manifest.
* `image_copies`: which copies of the cluster's images are available.
* `newer_images`: whether the tag of a service has a newer image.
"""
