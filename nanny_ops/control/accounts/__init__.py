"""Who sends a request: users, sessions, tokens and single sign-on, and the audit log of what they did."""
