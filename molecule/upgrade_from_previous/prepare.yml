---
- name: Build both versions
  hosts: localhost
  gather_facts: false
  vars:
    tree: "{{ molecule_scenario_directory }}/../.."
    packages: "{{ molecule_ephemeral_directory }}/packages"
    previous_tree: "{{ molecule_ephemeral_directory }}/previous"
  tasks:
    - name: Create directories
      ansible.builtin.file:
        path: "{{ item }}"
        state: directory
        mode: "0755"
      loop: ["{{ packages }}/previous", "{{ packages }}/current", "{{ previous_tree }}"]

    - name: Find the last tagged version
      ansible.builtin.command:
        argv: [git, describe, --tags, --abbrev=0, HEAD^]
        chdir: "{{ tree }}"
      register: tagged
      changed_when: false # read-only
      failed_when: false # before the first release there is none

    - name: Export its tree
      when: tagged.rc == 0
      block:
        - name: Pack it
          ansible.builtin.command:
            argv: [git, archive, "--output={{ previous_tree }}.tar", "{{ tagged.stdout }}"]
            chdir: "{{ tree }}"
            creates: "{{ previous_tree }}.tar"

        - name: Unpack it
          ansible.builtin.unarchive:
            src: "{{ previous_tree }}.tar"
            dest: "{{ previous_tree }}"
            remote_src: true

    - name: Build the previous version
      ansible.builtin.command:
        argv: "{{ [ansible_playbook_python, '-m', 'release.package', '--target=' ~ packages ~ '/previous'] + version }}"
        chdir: "{{ previous_tree if tagged.rc == 0 else tree }}"
        creates: "{{ packages }}/previous/*.deb"
      vars:
        version: "{{ [] if tagged.rc == 0 else ['--version=0.0.1'] }}"

    - name: Build this version
      ansible.builtin.command:
        argv: ["{{ ansible_playbook_python }}", -m, release.package, "--target={{ packages }}/current"]
        chdir: "{{ tree }}"
        creates: "{{ packages }}/current/*.deb"
