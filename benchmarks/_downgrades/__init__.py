"""The guest on which the shard downgrades and the benchmark saved-packages run."""
