---
# Installs a control plane and its agents, and creates the schedules. A second run changes nothing.
# Writes a token file below ~/.config/nanny-ops; the other playbooks read their token from that file.
#
#   ansible-playbook nanny.ops.site --inventory site.inventory.yml
#
# The inventory has one host in the group control_plane, and the hosts that get an agent in the group nodes. Nodes that
# are also in the group proxmox get Proxmox VE API tokens from the role nanny.ops.proxmox_access.
# The control plane's host may have the lists site_notifications, site_exclusions, site_holds, site_windows and
# site_schedules. Each item has the options of the module nanny.ops.notification, guest_exclusion, hold, window
# or schedule.
- name: Inventory
  hosts: localhost
  gather_facts: false
  tasks:
    - name: Check the facts before each task
      when: lookup('nanny.ops.check_facts')
      block:
        - name: Check the groups
          ansible.builtin.assert:
            that:
              - groups['control_plane'] | default([]) | length > 0
              - groups['nodes'] is defined
            fail_msg: >-
              Give an inventory (-i) with one host in the group control_plane, and the hosts that get an agent in the
              group nodes.
            quiet: true

# Only the collection's own version is taken, so that a forgotten file causes no upgrade or downgrade.
- name: Packages and login
  hosts: control_plane:nodes
  gather_facts: false
  any_errors_fatal: true
  vars:
    site_plane: "{{ lookup('nanny.ops.host_variables', groups['control_plane'] | first) }}"
  tasks:
    - name: Check the facts before each task
      when: lookup('nanny.ops.check_facts')
      block:
        - name: Note the nodes whose agents are removed
          ansible.builtin.group_by:
            key: site_leaving
          changed_when: false # only for this run
          when: inventory_hostname in groups['nodes'] and agent_state | default('present') != 'present'

        - name: Find the control plane's wheelhouse
          ansible.builtin.import_tasks: tasks/find_package.yml
          vars:
            site_variable: control_plane_wheelhouse
            site_pattern: nanny-ops-0.11.0.tar
          when:
            - inventory_hostname in groups['control_plane']
            - control_plane_state | default('present') == 'present'
            - not control_plane_wheelhouse | default('')

        - name: Find the agent's package
          ansible.builtin.import_tasks: tasks/find_package.yml
          vars:
            site_variable: agent_package
            site_pattern: nanny-agent_0.11.0_*.deb
          when:
            - inventory_hostname in groups['nodes']
            - agent_state | default('present') == 'present'
            - not agent_package | default('')
            - not agent_wheelhouse | default('')

        - name: Check for a Proxmox VE login before anything is installed
          ansible.builtin.import_tasks: tasks/check_proxmox_login.yml
          when:
            - inventory_hostname in groups['proxmox'] | default([])
            - agent_state | default('present') == 'present'
            - site_plane.control_plane_state | default('present') == 'present'

- name: Control plane
  hosts: control_plane
  gather_facts: false
  vars:
    control_plane_ca_file: "{{ site_ca_file | default(inventory_dir ~ '/nanny-ops-ca.pem') }}"
  tasks:
    - name: Check the facts before each task
      when: lookup('nanny.ops.check_facts')
      block:
        - name: Install the control plane
          ansible.builtin.include_role:
            name: nanny.ops.control_plane
          when: control_plane_state | default('present') == 'present'

        - name: Create a token if a node is not enrolled yet
          ansible.builtin.include_role:
            name: nanny.ops.control_plane
            tasks_from: token
          vars:
            control_plane_token_hosts: >-
              {{ groups['nodes'] | difference(groups['site_leaving'] | default([])) | sort }}
          when:
            - control_plane_state | default('present') == 'present'
            - groups['nodes'] | difference(groups['site_leaving'] | default([])) != []

        # Ansible ends a run when all hosts of a play have failed. Nothing is done on this one, so that it never
        # fails, and the token is always revoked.
        - name: Add a host that revokes the token
          ansible.builtin.add_host:
            name: nanny-ops-token
            groups: [site_token]
          changed_when: false # only for this run

- name: Agents
  hosts: nodes:control_plane:site_token
  gather_facts: false
  vars:
    site_plane: "{{ lookup('nanny.ops.host_variables', groups['control_plane'] | first) }}"
  roles:
    - role: nanny.ops.proxmox_access
      when:
        - lookup('nanny.ops.check_facts')
        - inventory_hostname in groups['proxmox'] | default([])
        - inventory_hostname not in groups['site_leaving'] | default([])
        - site_plane.control_plane_state | default('present') == 'present'
          or proxmox_access_state | default('present') == 'absent'
    - role: nanny.ops.agent
      when:
        - lookup('nanny.ops.check_facts')
        - inventory_hostname in groups['nodes']
        - inventory_hostname not in groups['site_leaving'] | default([])
        - site_plane.control_plane_state | default('present') == 'present'
      agent_url: "{{ site_plane.control_plane_address }}"
      agent_ca_certificate: "{{ site_plane.control_plane_ca_certificate }}"
      agent_pin_sha256: "{{ site_plane.control_plane_pin_sha256 }}"
      agent_operator_url: "{{ site_plane.control_plane_address }}"
      agent_operator_token: "{{ site_plane.control_plane_token.token | default('') }}"
      agent_operator_ca_file: >-
        {{ site_ca_file | default(inventory_dir ~ '/nanny-ops-ca.pem')
           if site_plane.control_plane_ca_certificate else '' }}
  post_tasks:
    - name: Check the facts before each task
      when: lookup('nanny.ops.check_facts')
      block:
        - name: Record that the host is complete
          ansible.builtin.set_fact:
            site_complete: true

- name: Token cleanup
  hosts: control_plane:site_token
  gather_facts: false
  vars:
    site_plane: "{{ lookup('nanny.ops.host_variables', groups['control_plane'] | first) }}"
    control_plane_url: "{{ site_plane.control_plane_address }}"
    # With a public CA there is no file.
    control_plane_ca_file: >-
      {{ site_ca_file | default(inventory_dir ~ '/nanny-ops-ca.pem')
         if site_plane.control_plane_ca_certificate else '' }}
  tasks:
    - name: Check the facts before each task
      when: lookup('nanny.ops.check_facts')
      block:
        - name: Revoke the temporary token
          ansible.builtin.include_role:
            name: nanny.ops.control_plane
            tasks_from: token_end
          vars:
            control_plane_token: "{{ site_plane.control_plane_token }}"
          when: site_plane.control_plane_token is defined
          run_once: true

- name: Token file, notifications, exclusions, holds, windows and schedules
  hosts: control_plane
  gather_facts: false
  vars:
    site_items: >-
      {{ site_notifications | default([]) + site_exclusions | default([])
         + site_holds | default([]) + site_windows | default([]) + site_schedules | default([]) }}
    control_plane_ca_file: >-
      {{ site_ca_file | default(inventory_dir ~ '/nanny-ops-ca.pem') if control_plane_ca_certificate else '' }}
    control_plane_token_file: >-
      {{ site_token_file | default(lookup('nanny.ops.token_file', inventory_file)) | expanduser | realpath }}
    control_plane_token_name: set-up
    control_plane_token_scopes: [read, patch, admin]
    control_plane_token_is_change: false
  tasks:
    - name: Check the facts before each task
      when: lookup('nanny.ops.check_facts')
      block:
        - name: End the play if there is no control plane, or no account for a token
          ansible.builtin.meta: end_host
          when: >-
            control_plane_state | default('present') != 'present'
            or not (site_items or control_plane_admin_email | default(''))

        - name: Create a token for this play
          ansible.builtin.include_role:
            name: nanny.ops.control_plane
            tasks_from: token

        - name: Use the token
          vars:
            site_has_token: "{{ not ansible_check_mode or query('env', 'NANNY_TOKEN', 'NANNY_OPS_TOKEN') is any }}"
          block:
            - name: Keep the token file
              ansible.builtin.include_tasks: tasks/keep_token_file.yml

            - name: Report what check mode skips
              ansible.builtin.debug:
                msg: >-
                  Check mode creates no token.
                  Set NANNY_TOKEN to compare notifications, exclusions, holds, windows and schedules.
              when: site_items | length > 0 and not site_has_token

            - name: Apply the settings from the inventory
              ansible.builtin.include_tasks: tasks/set_up.yml
              when: site_items | length > 0 and site_has_token
          always:
            - name: Revoke the token of this play
              ansible.builtin.include_role:
                name: nanny.ops.control_plane
                tasks_from: token_end
              vars:
                control_plane_url: "{{ control_plane_address }}"

        - name: Show how to continue
          ansible.builtin.debug:
            msg: "{{ lines.splitlines() }}"
          vars:
            inventories: "{{ ansible_inventory_sources | map('relpath') | map('quote') | join(' -i ') }}"
            incomplete: >-
              {{ query('nanny.ops.host_variables', *groups['nodes'] | default([]))
                 | rejectattr('site_complete', 'defined') | map(attribute='inventory_hostname') }}
            password: >-
              {{ 'that you have set'
                 if control_plane_admin_password | default(lookup('ansible.builtin.env', 'NANNY_OPS_ADMIN_PASSWORD'))
                 else 'in /etc/nanny-ops/first-password on ' ~ inventory_hostname }}
            lines: |
              Console:     {{ control_plane_address }}/console
              Sign in:     as {{ control_plane_admin_email }}, with the password {{ password }}
              {% if control_plane_signed_in | default(false) %}
              Commands:    nanny-ops status, as root on {{ inventory_hostname }}
              {% else %}
              Commands:    nanny-ops login --url {{ control_plane_address }} --trust, on {{ inventory_hostname }}
              {% endif %}
              Token file:  {{ control_plane_token_file }} (secret)
              {% if incomplete %}
              Next:        this run has not set up {{ incomplete | join(', ') }}; correct any error, and run it again
              {% else %}
              Next:        ansible-playbook nanny.ops.night -i {{ inventories }} --check
              {% endif %}
          when: not ansible_check_mode

- name: Agents that are removed
  hosts: nodes
  gather_facts: false
  tasks:
    - name: Check the facts before each task
      when: lookup('nanny.ops.check_facts')
      block:
        - name: End the play on the nodes that keep their agents
          ansible.builtin.meta: end_host
          when: agent_state | default('present') == 'present'

        - name: Remove the agent and its access
          ansible.builtin.import_tasks: tasks/remove_agent.yml

# Last, because the agents are revoked there.
- name: Control plane that is removed
  hosts: control_plane
  gather_facts: false
  tasks:
    - name: Check the facts before each task
      when: lookup('nanny.ops.check_facts')
      block:
        - name: Remove the control plane
          ansible.builtin.include_tasks: tasks/remove_control_plane.yml
          when: control_plane_state | default('present') != 'present'
