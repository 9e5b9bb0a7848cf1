---
breaking_changes:
  - window - without ``time_zone``, a new window has the time zone of the nodes instead of UTC, and an existing
    window keeps its own. Set ``time_zone`` to ``UTC`` for the former default.
