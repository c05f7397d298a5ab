"""Serves the images that the cluster keeps (`proto/covey/v1/cluster_images.proto`). `manager.images` decides.

* `image_server`: lists, loads and names, and what agents ask and report.
* `image_copier`: has nodes make the copies; on the leader.
* `image_recovery`: gives images that have lost all holders their blobs again, from backups.
* `blob_relay`: passes blobs from a holder to whoever may read them.
* `declared_volumes`: which volumes an image declares, be it the cluster's or a registry's.
* `tag_checker`: asks registries once a day for newer images; on the leader.
"""
