---
# Runs a slow script in the background and returns once it has started; `beside` holds the async job.
- name: Create a directory for its report
  ansible.builtin.file:
    path: "{{ molecule_ephemeral_directory }}/beside"
    state: directory
    mode: "0700"
  delegate_to: localhost

- name: Run the playbook
  ansible.builtin.command:
    argv:
      - ansible-playbook
      - --inventory={{ lookup('ansible.builtin.env', 'MOLECULE_INVENTORY_FILE') | dirname }}
      - --limit=debian12
      - --extra-vars=patch_script={{ molecule_scenario_directory }}/files/slow
      - --extra-vars=patch_report_directory={{ molecule_ephemeral_directory }}/beside
      - "{{ molecule_scenario_directory }}/../shared/patch.yml"
  environment:
    ANSIBLE_SSH_ARGS: -o ControlMaster=no -o ControlPath=none
  async: 300
  poll: 0
  register: beside
  changed_when: true # checked later
  delegate_to: localhost

- name: Wait until the script has started
  ansible.builtin.wait_for:
    path: /var/tmp/nanny-ops-agentless/pid
    timeout: 60
