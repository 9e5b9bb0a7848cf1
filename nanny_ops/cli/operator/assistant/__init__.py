"""Commands for the assistant."""
