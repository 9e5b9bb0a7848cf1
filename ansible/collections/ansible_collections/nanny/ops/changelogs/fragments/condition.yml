---
minor_changes:
  - fleet inventory - hosts have ``nanny.condition`` and ``nanny.story``, and groups such as ``nanny_condition_needs_repair``.
  - guest_info - new module that lists guests with their condition and story.
