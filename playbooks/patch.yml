---
# Patches one host first, then growing batches: by an order if the host has an agent, otherwise over Ansible's own
# connection. Check mode reports what would change. With patch_careful, a guest that is patched by an order gets a
# snapshot or backup and a health check, and is rolled back if a service fails.
#
#   ansible-playbook playbooks/patch.yml --inventory nanny.yml --limit nanny_upkeep_pending -e patch_careful=true
- name: Patch
  hosts: "{{ patch_hosts | default('all') }}"
  serial: "{{ patch_batches | default([1, '10%', '25%']) }}"
  max_fail_percentage: "{{ patch_max_fail_percentage | default(0) }}"
  gather_facts: false
  tasks:
    - name: Patch through the agent
      nanny.ops.order:
        url: "{{ nanny_control_plane.url | default(omit) }}"
        ca_file: "{{ nanny_control_plane.ca_file | default(omit, true) }}"
        validate_certs: "{{ nanny_control_plane.validate_certs | default(omit) }}"
        agent_id: "{{ nanny.agent_id }}"
        vmid: "{{ nanny.vmid | default(omit, true) }}"
        mode: "{{ patch_mode | default('apply') }}"
        security_only: "{{ patch_security_only | default(omit) }}"
        only: "{{ patch_only | default(omit) }}"
        exclude: "{{ patch_left | default(omit, true) }}"
        script_args: "{{ patch_script_args | default(omit) }}"
        dist_upgrade: "{{ patch_dist_upgrade | default(omit) }}"
        autoremove: "{{ patch_autoremove | default(omit) }}"
        conffiles: "{{ patch_conffiles | default(omit) }}"
        repair: "{{ patch_repair | default(omit) }}"
        lock_timeout_seconds: "{{ patch_lock_timeout_seconds | default(omit) }}"
        timeout_seconds: "{{ patch_timeout_seconds | default(omit) }}"
        protect: "{{ patch_protect | default('prefer-snapshot' if patch_protects else omit) }}"
        backup_storage: "{{ '@auto' if patch_protects and patch_protect is undefined else omit }}"
        probes: "{{ [{'kind': 'services'}] if patch_careful | default(false) | bool else omit }}"
        restart_services: "{{ true if patch_careful | default(false) | bool else omit }}"
      delegate_to: localhost
      become: false
      vars:
        ansible_connection: local
        ansible_python_interpreter: "{{ ansible_playbook_python }}"
        patch_protects: "{{ patch_careful | default(false) | bool and nanny.vmid | default(0, true) | int > 0 }}"
        patch_out: "{{ patch_exclude | default([]) }}"
        patch_held: "{{ patch_holds | default([]) | map(attribute='name') | list }}"
        patch_left: "{{ (patch_out.split(',') if patch_out is string else patch_out) + patch_held }}"
      register: patch_order
      # A guest that an admin has excluded must not end the play for the other hosts.
      failed_when: patch_order is failed and patch_order.details.kept_by | default("") != "admin"
      when: nanny.agent_id | default("") != ""

    - name: Say why an excluded guest is not patched
      ansible.builtin.debug:
        msg: "{{ patch_order.msg }}"
      when: patch_order.details.kept_by | default("") == "admin"

    - name: Patch without an agent
      ansible.builtin.include_role:
        name: nanny.ops.patch
      when: nanny.agent_id | default("") == ""
