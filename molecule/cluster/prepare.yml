---
- name: Prepare
  hosts: localhost
  gather_facts: false
  vars:
    dist: "{{ molecule_ephemeral_directory }}/dist"
  tasks:
    - name: Build the agent's package, the control plane and the collection
      ansible.builtin.command:
        argv: "{{ item }}"
        chdir: "{{ molecule_scenario_directory }}/../.."
      loop:
        - ["{{ ansible_playbook_python }}", -m, release.package, "--target={{ dist }}"]
        - ["{{ ansible_playbook_python }}", -m, release.wheelhouse, "--target={{ dist }}"]
        - [ansible-galaxy, collection, build, --force, "--output-path={{ dist }}", "{{ source }}"]
      vars:
        source: ansible/collections/ansible_collections/nanny/ops
      changed_when: true # it always builds

    - name: Install the collection into an empty folder
      ansible.builtin.command:
        argv: [ansible-galaxy, collection, install, --offline, "{{ lookup('fileglob', dist ~ '/*.tar.gz') }}"]
      environment: "{{ outside }}"
      changed_when: true # the folder is new

    - name: Leave Ansible's settings at their defaults
      ansible.builtin.copy:
        content: ""
        dest: "{{ outside.ANSIBLE_CONFIG }}"
        mode: "0644"
