---
- name: Check which version is in use
  ansible.builtin.stat:
    path: "{{ control_plane_home }}/current"
  register: control_plane_current

- name: Verify its integrity
  ansible.builtin.command:
    argv: ["{{ control_plane_installer }}", --verify]
  register: control_plane_verified
  changed_when: false # read-only
  failed_when: false # the installer is not there before the first time
  check_mode: false

- name: Record whether it is installed
  ansible.builtin.set_fact:
    control_plane_installed: "{{ control_plane_current.stat.exists }}"

- name: Install
  when: control_plane_verified.rc | default(1) != 0
  block:
    - name: Create a backup before the version changes
      when:
        - control_plane_current.stat.exists
        - control_plane_current.stat.lnk_source | default("") | basename != control_plane_version
      block:
        - name: Run the backup
          ansible.builtin.systemd_service:
            name: nanny-ops-backup.service
            state: started
      rescue:
        - name: Read the result of the backup
          ansible.builtin.systemd_service:
            name: nanny-ops-backup.service
          register: control_plane_backup_unit

        - name: Continue only if the database is empty
          ansible.builtin.assert:
            that: control_plane_backup_unit.status.ExecMainStatus | default("") == "4"
            fail_msg: The backup failed, so nothing was upgraded. 'journalctl -u nanny-ops-backup' says why.
            quiet: true

    - name: Create a folder for the wheelhouse
      ansible.builtin.file:
        path: "{{ control_plane_cache }}/{{ control_plane_version }}"
        state: directory
        owner: root
        group: root
        mode: "0755"

    - name: Unpack the wheelhouse
      ansible.builtin.unarchive:
        src: "{{ control_plane_file }}"
        dest: "{{ control_plane_cache }}/{{ control_plane_version }}"
        owner: root
        group: root
      when: not ansible_check_mode # it needs the folder

    # Its last step restarts the service with the settings that it finds, and those may have drifted. The role starts
    # the service after it has written them, and fails then if they were not the cause.
    - name: Run the installer
      ansible.builtin.command:
        argv: ["{{ control_plane_installer }}", --service, --anew]
      register: control_plane_installation
      changed_when: true # runs only if something differs
      failed_when:
        - control_plane_installation.rc | default(1) != 0
        - "'Job for nanny-ops.service failed' not in control_plane_installation.stderr | default('')"

    - name: Check for earlier wheelhouses
      ansible.builtin.find:
        paths: "{{ control_plane_cache }}"
        file_type: directory
        excludes: ["{{ control_plane_version }}"]
      register: control_plane_earlier

    - name: Remove earlier wheelhouses
      ansible.builtin.file:
        path: "{{ item.path }}"
        state: absent
      loop: "{{ control_plane_earlier.files }}"
      loop_control:
        label: "{{ item.path }}"
