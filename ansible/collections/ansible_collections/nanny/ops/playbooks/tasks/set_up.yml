---
# The lists of site.yml. Schedules come last, so that none starts unless all exclusions, holds and windows are in force.
# Items are passed as module_defaults, because Ansible warns about a template in place of a task's arguments.
- name: Set up through the API
  delegate_to: localhost
  module_defaults:
    group/nanny.ops.nanny:
      url: "{{ control_plane_address }}"
      token: "{{ control_plane_token.token | default(omit) }}"
      ca_file: "{{ control_plane_ca_file or omit }}"
  vars:
    ansible_become: false
    ansible_connection: local
    ansible_pipelining: true
    ansible_python_interpreter: "{{ ansible_playbook_python }}"
    ansible_remote_tmp: "{{ lookup('ansible.builtin.config', 'DEFAULT_LOCAL_TMP') }}"
    ansible_shell_executable: /bin/sh
    ansible_shell_type: sh
  block:
    # Ansible prints the item of a loop, and a notification may have a password.
    - name: Set the notifications # noqa: args[module] - the inventory has them
      nanny.ops.notification:
      module_defaults:
        nanny.ops.notification: "{{ site_notifications[item] }}"
      loop: "{{ range(site_notifications | default([]) | length) | list }}"
      loop_control:
        label: "{{ site_notifications[item].name | default(item) }}"

    # A new agent may not have reported its guests yet.
    - name: Set the exclusions # noqa: args[module] - the inventory has them
      nanny.ops.guest_exclusion:
      module_defaults:
        nanny.ops.guest_exclusion: "{{ item }}"
      loop: "{{ site_exclusions | default([]) }}"
      register: site_excluded
      until: site_excluded.status | default(0) != 404
      retries: "{{ site_wait_seconds | default(60) | int // 5 }}"
      delay: 5

    - name: Set the holds # noqa: args[module] - the inventory has them
      nanny.ops.hold:
      module_defaults:
        nanny.ops.hold: "{{ item }}"
      loop: "{{ site_holds | default([]) }}"
      register: site_held
      until: site_held.status | default(0) != 404
      retries: "{{ site_wait_seconds | default(60) | int // 5 }}"
      delay: 5

    - name: Wait for the first report of the cluster, whose time zone windows and schedules take
      nanny.ops.guest_info:
      register: site_reported
      until: site_reported.guests | default([]) | length > 0
      retries: "{{ site_wait_seconds | default(60) | int // 5 }}"
      delay: 5
      ignore_errors: true # a cluster may have no guests yet
      when:
        - (site_windows | default([]) + site_schedules | default([])) | length > 0
        - groups["proxmox"] | default([]) | length > 0

    - name: Set the windows # noqa: args[module] - the inventory has them
      nanny.ops.window:
      module_defaults:
        nanny.ops.window: "{{ site_windows[item] }}"
      loop: "{{ range(site_windows | default([]) | length) | list }}" # the URL of a calendar is a secret
      loop_control:
        label: "{{ site_windows[item].name | default(item) }}"
      register: site_window
      until: site_window.status | default(0) != 404
      retries: "{{ site_wait_seconds | default(60) | int // 5 }}"
      delay: 5

    - name: Set the schedules # noqa: args[module] - the inventory has them
      nanny.ops.schedule:
      module_defaults:
        nanny.ops.schedule: "{{ item }}"
      loop: "{{ site_schedules | default([]) }}"
