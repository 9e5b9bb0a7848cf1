---
- name: Prepare this host
  hosts: localhost
  connection: local
  gather_facts: false
  vars:
    source: "{{ molecule_scenario_directory }}/../.."
  tasks:
    - name: Build two versions
      ansible.builtin.command:
        argv:
          - "{{ ansible_playbook_python }}"
          - -m
          - release.wheelhouse
          - --product=nanny-ops
          - --version={{ item }}
          - --target={{ wheelhouses }}
        chdir: "{{ source }}"
        creates: "{{ wheelhouses }}/nanny-ops-{{ item }}.tar"
      loop: ["{{ version_before }}", "{{ version_after }}"]

    - name: Create a certificate to supply
      ansible.builtin.command:
        argv:
          - "{{ ansible_playbook_python | dirname }}/nanny-ops"
          - certificate
          - make
          - --directory={{ given }}
          - --group=root
          - --name={{ testbed.machines.debian13.address }}
          - --name=127.0.0.1
        creates: "{{ given }}/cert.pem"

    - name: Find the Debian mirror
      ansible.builtin.command:
        argv: ["{{ ansible_playbook_python }}", "{{ molecule_scenario_directory }}/files/mirror.py", trixie]
        chdir: "{{ source }}"
      environment:
        PYTHONPATH: "{{ source }}"
      register: mirror_found
      changed_when: false # read-only

    - name: Save the result
      ansible.builtin.copy:
        content: "{{ mirror_found.stdout }}"
        dest: "{{ molecule_ephemeral_directory }}/mirror.json"
        mode: "0644"

- name: Prepare a machine that gets PostgreSQL
  hosts: debian13
  gather_facts: false
  tasks:
    - name: Forward connections to the Debian mirror
      ansible.builtin.shell: |
        set -e
        echo '127.0.0.1 {{ mirror.host }}' >>/etc/hosts
        echo 'deb {{ mirror.url }} trixie main' >/etc/apt/sources.list
      changed_when: true # it is new

    - name: Install PostgreSQL and create the database with the role
      ansible.builtin.include_role:
        name: nanny.ops.control_plane
        tasks_from: postgresql

    - name: Drop the database with the role
      ansible.builtin.include_role:
        name: nanny.ops.control_plane
        tasks_from: postgresql_purged

    - name: Install a proxy
      ansible.builtin.apt:
        name: nginx
        install_recommends: false

    # It listens on port 80, which this machine uses to reach Debian's mirror.
    - name: Remove the proxy's default site
      ansible.builtin.file:
        path: /etc/nginx/sites-enabled/default
        state: absent

    - name: Free its port for the scenario
      ansible.builtin.systemd_service:
        name: nginx.service
        state: stopped
        enabled: false

- name: Prepare all machines
  hosts: control_plane
  gather_facts: false
  tasks:
    - name: Run the role in check mode
      ansible.builtin.include_tasks: ../shared/tasks/play.yml
      vars:
        play_book: "{{ molecule_scenario_directory }}/converge.yml"
        play_options: [--check, --diff]

    - name: Record all files before the run
      ansible.builtin.include_tasks: ../shared/tasks/remember_files.yml
