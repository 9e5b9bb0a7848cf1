"""Commands for windows."""
