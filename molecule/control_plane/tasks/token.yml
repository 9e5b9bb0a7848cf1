---
# A token of the first account, made by the role; token has its secret.
- name: Create a token
  ansible.builtin.include_role:
    name: nanny.ops.control_plane
    tasks_from: token

- name: Save the result
  ansible.builtin.set_fact:
    token: "{{ control_plane_token.token }}"
