"""Rollouts, which patch many targets ring by ring."""
