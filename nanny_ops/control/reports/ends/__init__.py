"""How a run has left each target, and the one item that tells it."""
