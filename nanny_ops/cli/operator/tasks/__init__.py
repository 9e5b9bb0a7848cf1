"""Commands for tasks of every kind."""
