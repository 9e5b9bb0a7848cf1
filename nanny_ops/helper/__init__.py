"""The agent's privileged helper: starts, watches, stops and deletes jobs as root, and validates every request."""
