---
- name: Check which package is installed
  ansible.builtin.command:
    argv: [dpkg-query, --show, "--showformat=${db:Status-Abbrev}", nanny-agent]
  register: agent_installed
  changed_when: false # read-only
  failed_when: false # none is there, or no dpkg
  check_mode: false

# The uninstallers do this too, but their output is not shown, and a cached one may be older than the agent.
- name: Disarm a kernel trial
  ansible.builtin.command:
    argv: [/opt/nanny-agent/bin/python, -I, -B, -m, nanny_ops.machine.kernel_trial.uninstall]
    removes: /opt/nanny-agent/bin/python
  register: agent_kernel_trial
  changed_when: false # the removal that follows reports the change
  failed_when: agent_kernel_trial.rc | default(0) == 3 # still armed; an agent before 0.9.0 exits with 1

- name: Name the kernel pin that remains
  ansible.builtin.debug:
    msg: "{{ agent_kernel_trial.stdout }}"
  when: agent_kernel_trial.start | default(none) is not none and agent_kernel_trial.stdout | default("") != ""

# The uninstallers do this too, but only after the list of what remains.
- name: Remove the pins of admins' holds
  ansible.builtin.command:
    argv: ["{{ agent_home }}/bin/python", -I, -B, -m, nanny_ops.cli.node.join.hold_pins]
    removes: "{{ agent_home }}/bin/python"
  register: agent_hold_pins
  changed_when: false # the removal that follows reports the change
  failed_when: false # the list of what remains has the pins; an agent before 0.11.0 exits with 1

- name: Name the holds that stay pinned
  ansible.builtin.debug:
    msg: "{{ agent_hold_pins.stdout_lines }}"
  when: agent_hold_pins.start | default(none) is not none and agent_hold_pins.stdout | default("") != ""

- name: Find what remains
  ansible.builtin.include_tasks: remains.yml

- name: Remove the package
  ansible.builtin.command:
    argv: [dpkg, "--{{ 'purge' if agent_state == 'purged' else 'remove' }}", nanny-agent]
  changed_when: true # runs only if there is something to remove
  # The second letter is the status; an interrupted dpkg leaves any of them. n: not installed, c: only settings.
  when: agent_installed.stdout[1:2] not in ["", "n"] + ([] if agent_state == "purged" else ["c"])

- name: Check for a wheelhouse
  ansible.builtin.command:
    argv: [find, "{{ agent_cache }}", -maxdepth, "2", -name, install.sh]
  register: agent_installers
  changed_when: false # read-only
  failed_when: false # the folder may be missing, about which the module find would warn
  check_mode: false

- name: Remove the wheelhouse installation
  ansible.builtin.command:
    argv: ["{{ agent_installers.stdout_lines[0] }}", --remove]
    removes: "{{ agent_home }}" # the installer removes this last
  when: agent_installers.stdout_lines | length > 0

- name: Remove cached installers
  ansible.builtin.file:
    path: "{{ agent_cache }}"
    state: absent

- name: Remove settings, identity and results
  ansible.builtin.file:
    path: "{{ item }}"
    state: absent
  loop:
    - /etc/nanny-ops/agent.toml
    - /etc/nanny-ops/helper.toml
    - /etc/nanny-ops/policy.toml
    - /etc/nanny-ops/trusted-keys
    - /etc/nanny-ops/ca.pem
    - /etc/nanny-ops/pve-token
    - /etc/nanny-ops/pve-job-token
    - /etc/credstore/nanny-agent.pve-token
    - /etc/credstore/nanny-agent.token
    - /etc/credstore/nanny-agent.enrollment-token
    - /etc/kernel/nanny-ops-pin.json
    - /etc/dpkg/dpkg.cfg.d/nanny-ops-pin
    - /etc/kernel/nanny-ops-pin.sh
    - /var/lib/nannyagent
    - /var/lib/nanny-agent-helper
    - /var/tmp/nanny-apt-cache
  when: agent_state == "purged"

- name: Remove the agent's user
  ansible.builtin.user:
    name: nannyagent
    state: absent
  when: agent_state == "purged"

- name: Remove the settings directory if it is empty
  ansible.builtin.command:
    argv: [rmdir, --ignore-fail-on-non-empty, --verbose, /etc/nanny-ops]
    removes: /etc/nanny-ops
  register: agent_folder
  changed_when: "'removing' in agent_folder.stdout"
  when: agent_state == "purged"

- name: List what remains
  ansible.builtin.debug:
    msg: "{{ agent_remains }}"
  when: agent_remains | length > 0
