---
minor_changes:
  - investigation - an approved patch of a guest always restarts the services that use replaced files. The option
    ``careful`` has no effect.
