"""Commands for playbooks."""
