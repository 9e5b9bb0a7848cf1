"""Further names of options. They work, and the reference has them; help, completion and hints leave them out."""

SPELLINGS = frozenset({"--lxc", "--vmid", "--check"})
