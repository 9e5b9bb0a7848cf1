"""Commands for investigations."""
