"""The bind mounts of containers, and the snapshots that leave them out."""
