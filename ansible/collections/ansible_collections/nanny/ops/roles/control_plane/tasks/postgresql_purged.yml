---
# PostgreSQL itself stays: it may hold other databases.
- name: Check whether PostgreSQL runs
  ansible.builtin.command:
    argv: [runuser, --user=postgres, --, psql, --no-psqlrc, --tuples-only, --no-align, --list]
    chdir: /
  register: control_plane_databases
  changed_when: false # read-only
  failed_when: false # there is no PostgreSQL any more
  check_mode: false

- name: Drop database and role
  ansible.builtin.command:
    argv: [runuser, --user=postgres, --, "{{ item }}", --if-exists, "{{ control_plane_user }}"]
    chdir: /
  loop: [dropdb, dropuser]
  changed_when: true # runs only if the database is there
  when: control_plane_databases.stdout | default("") is search("(?m)^" ~ control_plane_user ~ "[|]")
