"""How a run has left a target that is more than a name in a list, told in one item."""
