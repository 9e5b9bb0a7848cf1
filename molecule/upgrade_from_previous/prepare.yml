---
- name: Build both versions
  hosts: localhost
  gather_facts: false
  vars:
    tree: "{{ molecule_scenario_directory }}/../.."
    packages: "{{ molecule_ephemeral_directory }}/packages"
  tasks:
    - name: Create directories
      ansible.builtin.file:
        path: "{{ item }}"
        state: directory
        mode: "0755"
      loop: ["{{ packages }}/previous", "{{ packages }}/current"]

    - name: Build the last released version
      ansible.builtin.command:
        argv: ["{{ ansible_playbook_python }}", -m, tests.support.released, "{{ packages }}/previous"]
        chdir: "{{ tree }}"
        creates: "{{ packages }}/previous/*.deb"

    - name: Build this version
      ansible.builtin.command:
        argv: ["{{ ansible_playbook_python }}", -m, release.package, "--target={{ packages }}/current"]
        chdir: "{{ tree }}"
        creates: "{{ packages }}/current/*.deb"
