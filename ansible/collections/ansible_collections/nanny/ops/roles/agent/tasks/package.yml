---
- name: Check which version is installed
  ansible.builtin.command:
    argv: [dpkg-query, --show, "--showformat=${db:Status-Abbrev}${Version}", nanny-agent]
  register: agent_installed
  changed_when: false # read-only
  failed_when: agent_installed.rc not in [0, 1]
  check_mode: false

- name: Verify its files
  ansible.builtin.command:
    argv: [dpkg, --verify, nanny-agent]
  register: agent_verified
  changed_when: false # read-only
  failed_when: agent_verified.rc not in [0, 1]
  check_mode: false
  when: agent_installed.stdout.startswith("ii ")

- name: Install
  when: >-
    agent_installed.stdout != "ii " ~ agent_version
    or agent_verified.stdout_lines | reject("search", " c /etc/") | length > 0
  block:
    - name: Create the folder for packages
      ansible.builtin.file:
        path: "{{ agent_cache }}"
        state: directory
        owner: root
        group: root
        mode: "0755"

    - name: Copy the package
      ansible.builtin.copy:
        src: "{{ agent_file }}"
        dest: "{{ agent_cache }}/{{ agent_package | basename }}"
        owner: root
        group: root
        mode: "0644"

    - name: Install the package
      ansible.builtin.command:
        argv: [dpkg, --install, "{{ agent_cache }}/{{ agent_package | basename }}"]
      environment:
        DEBIAN_FRONTEND: noninteractive
      register: agent_dpkg
      changed_when: true # runs only if something differs
      until: agent_dpkg.rc == 0 or "locked by another process" not in agent_dpkg.stderr
      retries: 10
      delay: 6
