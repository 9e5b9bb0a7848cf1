"""The search for a faulty update: a bisection that downgrades and reinstalls updates, and tests after each step."""
