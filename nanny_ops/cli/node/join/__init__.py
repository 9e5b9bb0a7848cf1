"""``nanny-agent join`` and ``leave``: set a node up for a control plane, and undo that."""
