---
bugfixes:
  - rollout, schedule - ``if_untested`` also applies to a guest that is offered other versions than the canary, and no
    tested version is installed against a pin of apt.
