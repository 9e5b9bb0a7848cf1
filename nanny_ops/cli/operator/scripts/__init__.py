"""Commands for scripts and signing keys."""
