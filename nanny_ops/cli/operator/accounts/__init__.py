"""Commands for signing in, users, teams, tokens and the audit log."""
