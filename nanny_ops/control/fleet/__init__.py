"""Clusters, nodes, guests and storages as agents report them, with their usage and patch status."""
