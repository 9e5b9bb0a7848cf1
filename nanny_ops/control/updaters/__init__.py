"""The applications of guests that have an updater of their own, and their newest versions."""
