---
- name: Patch and report
  when: lookup('nanny.ops.check_facts')
  block:
    - name: Patch
      nanny.ops.patch:
        mode: "{{ patch_mode }}"
        security_only: "{{ patch_security_only }}"
        only: "{{ patch_only }}"
        exclude: "{{ patch_exclude }}"
        holds: "{{ patch_holds }}"
        dist_upgrade: "{{ patch_dist_upgrade }}"
        autoremove: "{{ patch_autoremove }}"
        conffiles: "{{ patch_conffiles }}"
        repair: "{{ patch_repair }}"
        lock_timeout_seconds: "{{ patch_lock_timeout_seconds }}"
        timeout_seconds: "{{ patch_timeout_seconds }}"
        script: "{{ patch_script | default(omit) }}"
        script_args: "{{ patch_script_args }}"
        accept: "{{ patch_accept }}"
        output: "{{ patch_output }}"
        reboot: "{{ patch_reboot }}"
        reboot_timeout_seconds: "{{ patch_reboot_timeout_seconds }}"
      register: patch_result
      # A frozen target does not respond; this timeout ends the wait, and the script has its own limit.
      timeout: "{{ patch_timeout_seconds | int + patch_reboot_timeout_seconds | int + 300 }}"
  always:
    - name: Save the result
      ansible.builtin.set_fact:
        patch_order: "{{ patch_result.order | default(patch_unknown) }}"
      vars:
        patch_unknown:
          target: "{{ inventory_hostname }}"
          mode: "{{ patch_mode }}"
          status: failed
          outcome: unknown
          reason: "{{ patch_result.msg | default('The result of the patch is unknown.') }}"
          package_list: null
          report: null

    - name: Write the report
      ansible.builtin.copy:
        content: "{{ patch_order | to_nice_json(indent=2) }}\n"
        dest: "{{ patch_report_directory }}/{{ inventory_hostname }}.json"
        mode: "0640"
      delegate_to: localhost
      vars:
        ansible_become: false
        ansible_connection: local
        ansible_pipelining: true
        ansible_python_interpreter: "{{ ansible_playbook_python }}"
        ansible_remote_tmp: "{{ lookup('ansible.builtin.config', 'DEFAULT_LOCAL_TMP') }}"
        ansible_shell_executable: /bin/sh
        ansible_shell_type: sh
      changed_when: false # it describes this run, and the target is as it was
      when: patch_report_directory != "" and not ansible_check_mode
