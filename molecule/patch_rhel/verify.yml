---
- name: Verify the result of the first run
  hosts: all
  gather_facts: false
  tasks:
    - name: List the packages
      ansible.builtin.command:
        argv: "{{ ['rpm', '--query', '--queryformat=%{NAME}-%{VERSION} '] + wares }}"
      vars:
        wares: [nanny-lib, nanny-new, nanny-stuck, nanny-tls, nanny-web]
      register: installed
      changed_when: false # read-only

    - name: Expect all upgrades except uninstallable ones
      ansible.builtin.assert:
        that: installed.stdout == "nanny-lib-2.0 nanny-new-1.0 nanny-stuck-1.0 nanny-tls-1.1 nanny-web-2.0 "
        fail_msg: "{{ installed.stdout }}"
        quiet: true

    - name: Downgrade to the first versions # noqa: command-instead-of-module  this system has no module for rpm's files
      ansible.builtin.shell: rpm --upgrade --oldpackage --nodeps --force /srv/rpm-old/noarch/*.rpm && rpm -e nanny-new
      changed_when: true # so that there is something to do

- name: Verify that options apply with each package manager
  hosts: dnf1
  gather_facts: false
  tasks:
    - name: Run with security updates only
      ansible.builtin.include_tasks: tasks/security.yml
      loop: [dnf1, zypper1]
      loop_control:
        loop_var: case_target

    - name: Run with a held package
      ansible.builtin.include_tasks: tasks/held.yml
      loop: [dnf1, zypper1]
      loop_control:
        loop_var: case_target

- name: Verify that each failure has its own outcome
  hosts: all
  gather_facts: false
  tasks:
    - name: Add a repository that does not exist
      ansible.builtin.copy:
        content: "[dead]\nname=dead\nbaseurl={{ scheme }}///srv/nowhere\ngpgcheck=0\nenabled=1\nautorefresh=1\n"
        dest: "{{ folder }}/dead.repo"
        mode: "0644"
      vars:
        folder: "{{ '/etc/zypp/repos.d' if inventory_hostname == 'zypper1' else '/etc/yum.repos.d' }}"
        scheme: "{{ 'dir:' if inventory_hostname == 'zypper1' else 'file:' }}"

- name: Run with some repositories unreachable
  hosts: dnf1
  gather_facts: false
  tasks:
    - name: Run the playbook
      ansible.builtin.include_tasks: ../shared/tasks/patch_case.yml
      vars:
        case_outcome: partial
        case_reason: dead
      loop: [dnf1, zypper1]
      loop_control:
        loop_var: case_target
