"""What follows a failed patch: the versions that are suspected and held back, the repair, and the next steps."""
