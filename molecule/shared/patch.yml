---
# The role patch, as an admin uses it for hosts without an agent: one host first, and no further host after a failure.
- name: Patch
  hosts: all
  serial: [1, "100%"]
  max_fail_percentage: 0
  gather_facts: false
  roles:
    - nanny.ops.patch
