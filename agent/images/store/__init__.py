"""Images in containers/storage below `STATE/images`, pulled by skopeo.

`skopeo_images.py` implements `Images`: it looks for an image in the store, and else pulls it. `containers_storage.py`
builds the command lines of both programs, and reads their output.

Two programs are needed. skopeo talks to registries: protocol, tokens, mirrors, signature policy, platforms. The command
`containers-storage` manages the store on disk: locks, shared layers, removal. The store has only images; a container's
overlay is mounted by the runtime over the layer directories found here. With the storage option `skip_mount_home` the
store does not bind-mount itself, so no mount is left behind.

An image puller of our own was rejected: it would be more code at a security boundary than a well-maintained tool.
"""
