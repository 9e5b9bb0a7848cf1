---
- name: Check whether PostgreSQL is installed
  ansible.builtin.command:
    argv: [dpkg-query, --show, "--showformat=${db:Status-Abbrev}", postgresql]
  register: control_plane_postgresql
  changed_when: false # read-only
  failed_when: false # dpkg does not know it
  check_mode: false

- name: Install PostgreSQL from Debian
  ansible.builtin.apt:
    name: postgresql
    update_cache: true
    install_recommends: false
  when:
    - control_plane_postgresql.stdout | trim != "ii"
    - not ansible_check_mode

- name: Start PostgreSQL
  ansible.builtin.systemd_service:
    name: postgresql.service
    enabled: true
    state: started
  when: not ansible_check_mode or control_plane_postgresql.stdout | trim == "ii"

- name: Check for role and database
  ansible.builtin.command:
    argv:
      - runuser
      - --user=postgres
      - --
      - psql
      - --no-psqlrc
      - --tuples-only
      - --no-align
      - --dbname=postgres
      - >-
        --command=SELECT 'role' FROM pg_roles WHERE rolname = '{{ control_plane_user }}'
        UNION SELECT 'database' FROM pg_database WHERE datname = '{{ control_plane_user }}'
    chdir: /
  register: control_plane_found
  changed_when: false # read-only
  check_mode: false
  when: not ansible_check_mode or control_plane_postgresql.stdout | trim == "ii"

- name: Create the role
  ansible.builtin.command:
    argv: [runuser, --user=postgres, --, createuser, "{{ control_plane_user }}"]
    chdir: /
  changed_when: true # runs only if there is none
  when: "'role' not in control_plane_found.stdout_lines | default([])"

- name: Create the database
  ansible.builtin.command:
    argv:
      - runuser
      - --user=postgres
      - --
      - createdb
      - --owner={{ control_plane_user }}
      - --encoding=UTF8
      - --template=template0
      - "{{ control_plane_user }}"
    chdir: /
  changed_when: true # runs only if there is none
  when: "'database' not in control_plane_found.stdout_lines | default([])"
