---
# Keeps the token file of site.yml. Its folder has the inventory's path, by which the other playbooks find the token,
# and a copy of the CA certificate, because several installations may share the inventory's directory.
- name: Prepare the folder of the token file
  when: site_token_file is undefined
  delegate_to: localhost
  vars:
    ansible_become: false
    ansible_connection: local
    ansible_pipelining: true
    ansible_python_interpreter: "{{ ansible_playbook_python }}"
    ansible_remote_tmp: "{{ lookup('ansible.builtin.config', 'DEFAULT_LOCAL_TMP') }}"
    ansible_shell_executable: /bin/sh
    ansible_shell_type: sh
  block:
    - name: Create the folder of the token file
      ansible.builtin.file:
        path: "{{ item }}"
        state: directory
        mode: "0700"
      loop:
        - "{{ control_plane_token_file | dirname | dirname }}"
        - "{{ control_plane_token_file | dirname }}"

    - name: Record the inventory and the CA of the token file
      ansible.builtin.copy:
        content: "{{ item.value | trim }}\n"
        dest: "{{ control_plane_token_file | dirname }}/{{ item.key }}"
        mode: "0600"
      loop: "{{ {'inventory': inventory_file, 'ca.pem': control_plane_ca_certificate} | dict2items }}"
      loop_control:
        label: "{{ item.key }}"

- name: Write the token file
  ansible.builtin.include_role:
    name: nanny.ops.control_plane
    tasks_from: token_file
  vars:
    control_plane_ca_file: >-
      {{ '' if not control_plane_ca_certificate
         else control_plane_token_file | dirname ~ '/ca.pem' if site_token_file is undefined
         else site_ca_file | default(inventory_dir ~ '/nanny-ops-ca.pem') }}

# Version 0.9.0 wrote the token beside the inventory, from where it may have reached a Git repository.
- name: Retire the token files beside the inventory
  ansible.builtin.include_tasks: retire_token_file.yml
  loop: "{{ query('nanny.ops.token_file', inventory_file, former=true) }}"
  loop_control:
    loop_var: site_former_file
  when: site_former_file | realpath != control_plane_token_file
