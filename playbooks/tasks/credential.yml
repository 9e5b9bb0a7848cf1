---
# Writes a secret to its file and restarts the agent; if the agent does not report in time, the previous file is
# restored. A copy left by an interrupted rotation is older than the current file, and known to work.
- name: Save the previous credential
  ansible.builtin.copy:
    src: "{{ credential_path }}"
    dest: "{{ credential_path }}.before"
    remote_src: true
    force: false
    owner: root
    group: root
    mode: "0600"
  changed_when: false # removed below

- name: Switch to the new credential
  block:
    # A line-editing module gets its text by pipelining; copy would create a file on the controller.
    - name: Write the new credential
      ansible.builtin.lineinfile:
        path: "{{ credential_path }}"
        regexp: .
        line: "{{ credential_secret }}"
        owner: root
        group: root
        mode: "0600"
      no_log: true
      register: credential_written
      vars:
        ansible_pipelining: true

    - name: Restart the agent and wait for its report
      ansible.builtin.include_tasks: heard.yml
      when:
        - credential_written is changed
        - not ansible_check_mode

    - name: Delete the previous credential
      ansible.builtin.file:
        path: "{{ credential_path }}.before"
        state: absent
      changed_when: false # created above
  rescue:
    - name: Restore the previous credential
      ansible.builtin.command:
        argv: [mv, "{{ credential_path }}.before", "{{ credential_path }}"]
      changed_when: true # it differs, or nothing would have failed

    - name: Restart the agent with the previous credential
      ansible.builtin.systemd_service:
        name: nanny-agent.service
        state: restarted

    - name: Report the failure
      ansible.builtin.fail:
        msg: >-
          The agent of {{ inventory_hostname }} did not report with its new credential; the old credential was restored.
