"""Node maintenance: guests are moved away, and the nodes of a cluster are patched one after the other."""
