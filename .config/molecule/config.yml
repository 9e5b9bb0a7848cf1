---
# What all scenarios have in common; a scenario's molecule.yml says only what is its own.
dependency:
  name: galaxy
  enabled: false
prerun: false
driver:
  name: default
  ssh_connection_options:
    - -o ControlMaster=auto
    - -o ControlPersist=15s
    - -o IdentitiesOnly=yes
    - -o UserKnownHostsFile=${MOLECULE_EPHEMERAL_DIRECTORY}/testbed/known_hosts
    - -o StrictHostKeyChecking=yes
ansible:
  cfg:
    defaults:
      collections_path: ${MOLECULE_PROJECT_DIRECTORY}/ansible/collections
      host_key_checking: true
      interpreter_python: /usr/bin/python3
    ssh_connection:
      pipelining: true
  env:
    # What each playbook did, for tasks/told.yml.
    ANSIBLE_CALLBACK_PLUGINS: ${MOLECULE_PROJECT_DIRECTORY}/molecule/shared/callback_plugins
    ANSIBLE_CALLBACKS_ENABLED: told
    MOLECULE_TOLD: ${MOLECULE_EPHEMERAL_DIRECTORY}
  playbooks:
    create: ../shared/create.yml
    destroy: ../shared/destroy.yml
provisioner:
  name: ansible
  inventory:
    group_vars:
      all:
        # Whether a control plane serves on this host; a scenario that tests one switches it off.
        testbed_control_plane: true
        testbed: "{{ lookup('ansible.builtin.file', testbed_file) | from_json }}"
        testbed_file: "{{ molecule_ephemeral_directory }}/testbed/testbed.json"
        # How modules of the collection reach it: module_defaults of the group nanny.ops.nanny.
        testbed_access:
          url: "{{ testbed.control_plane.url }}"
          token: "{{ lookup('ansible.builtin.file', testbed.control_plane.token_file) }}"
          ca_file: "{{ testbed.control_plane.ca_file }}"
        # The agent's packages that tasks/agent_package.yml has built, by version.
        agent_versions: []
        agent_debs: >-
          {% set found = {} %}{% for version in agent_versions %}{% set _ = found.update({version:
          query('ansible.builtin.fileglob', molecule_ephemeral_directory ~ '/packages/' ~ version ~ '/*.deb') | first
          | default('')}) %}{% endfor %}{{ found }}
        agent_url: "{{ testbed.control_plane.url }}"
        agent_ca_certificate: "{{ lookup('ansible.builtin.file', testbed.control_plane.ca_file) }}"
        agent_operator_token: "{{ testbed_access.token }}"
        agent_operator_ca_file: "{{ testbed_access.ca_file }}"
scenario:
  test_sequence:
    - destroy
    - syntax
    - create
    - prepare
    - converge
    - idempotence
    - side_effect
    - verify
    - cleanup
    - destroy
verifier:
  name: ansible
