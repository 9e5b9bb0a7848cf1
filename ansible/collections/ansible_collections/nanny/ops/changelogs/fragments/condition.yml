---
minor_changes:
  - fleet inventory - hosts have ``nanny.condition`` and ``nanny.story``, and a group for each condition.
  - guest_info - new module that lists guests with their condition and story.
