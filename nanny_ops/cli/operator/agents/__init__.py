"""Commands for agents and their releases."""
