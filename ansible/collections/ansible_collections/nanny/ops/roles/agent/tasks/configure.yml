---
- name: Create the folder for settings
  ansible.builtin.file:
    path: /etc/nanny-ops
    state: directory
    owner: root
    group: root
    mode: "0755"

- name: Write the agent's settings
  ansible.builtin.template:
    src: settings.toml.j2
    dest: /etc/nanny-ops/agent.toml
    owner: root
    group: root
    mode: "0644"
  vars:
    settings: "{{ agent_connection | combine(agent_authority, agent_pin, agent_settings) }}"
  notify: Restart the agent

- name: Read the present policy
  ansible.builtin.command:
    argv: ["{{ agent_program }}", policy, --json]
  register: agent_present_policy
  changed_when: false # read-only
  failed_when: false # a faulty policy is replaced, and in check mode the agent may be missing
  check_mode: false
  when: agent_policy is not none

- name: Look for own_scripts in a policy that the agent cannot read
  ansible.builtin.command:
    argv: [grep, --quiet, --ignore-case, own.scripts, /etc/nanny-ops/policy.toml]
  register: agent_unread_policy
  changed_when: false # read-only
  failed_when: false # the file may be missing
  check_mode: false
  when: agent_policy is not none and agent_present_policy.rc != 0

- name: Write the policy and the trusted keys
  ansible.builtin.copy:
    content: "{{ item.content }}"
    dest: "{{ item.path }}"
    owner: root
    group: root
    mode: "0644"
  loop: "{{ agent_files | selectattr('wanted') }}"
  loop_control:
    label: "{{ item.path }}"
  notify: Restart the agent

- name: Create the folder for credentials
  ansible.builtin.file:
    path: /etc/credstore
    state: directory
    owner: root
    group: root
    mode: "0700"
  when: agent_pve_token != ""

# A line-editing module gets its text by pipelining; copy would create a file on the controller.
- name: Write the read-only Proxmox VE token
  ansible.builtin.lineinfile:
    path: /etc/credstore/nanny-agent.pve-token
    regexp: .
    line: "{{ agent_pve_token }}"
    create: true
    owner: root
    group: root
    mode: "0600"
  no_log: true
  vars:
    ansible_pipelining: true
  notify: Restart the agent
  when: agent_pve_token != ""

- name: Write the Proxmox VE token for jobs
  ansible.builtin.lineinfile:
    path: /etc/nanny-ops/pve-job-token
    regexp: .
    line: "{{ agent_pve_job_token }}"
    create: true
    owner: root
    group: root
    mode: "0600"
  no_log: true
  vars:
    ansible_pipelining: true
  notify: Restart the agent
  when: agent_pve_job_token != ""
