---
- name: Validate the variables
  ansible.builtin.assert:
    that:
      - agent_url is match("https?://.+")
      - (agent_package != "") != (agent_wheelhouse != "")
      - agent_version != ""
    fail_msg: >-
      Give agent_url, and one of agent_package (nanny-agent_VERSION_ARCHITECTURE.deb) and agent_wheelhouse
      (nanny-agent-VERSION.tar) with the name that it was built with.
    quiet: true

- name: Install the requested version
  ansible.builtin.include_tasks: "{{ 'package' if agent_package else 'wheelhouse' }}.yml"

- name: Configure
  ansible.builtin.include_tasks: configure.yml

- name: Enrol
  ansible.builtin.include_tasks: enrol.yml

- name: Start
  ansible.builtin.include_tasks: start.yml
  when: not ansible_check_mode or (agent_identity.stat.exists and agent_is_there)
