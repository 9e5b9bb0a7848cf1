"""Commands for rollouts."""
