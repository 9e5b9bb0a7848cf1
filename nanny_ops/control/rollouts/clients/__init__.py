"""The clients of a server that a rollout changes: their checks, and what those say about the server."""
