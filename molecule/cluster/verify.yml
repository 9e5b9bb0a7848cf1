---
- name: Verify that all nodes report
  hosts: control_plane
  gather_facts: false
  tasks:
    - name: Create a token for patching
      ansible.builtin.include_role:
        name: nanny.ops.control_plane
        tasks_from: token
      vars:
        control_plane_token_scopes: [read, patch]

    - name: Save the connection options for modules
      ansible.builtin.set_fact:
        operator:
          url: "https://{{ testbed.machines.plane.address }}:8443"
          token: "{{ control_plane_token.token }}"
          ca_file: "{{ site_ca_file }}"
      no_log: true

    - name: List the agents
      nanny.ops.agent_info:
        url: "{{ operator.url }}"
        token: "{{ operator.token }}"
        ca_file: "{{ operator.ca_file }}"
      delegate_to: localhost
      register: known

    - name: Expect one on each node
      ansible.builtin.assert:
        that:
          - known.agents | map(attribute='hostname') | sort == ['pve1', 'pve2', 'pve3']
          - known.agents | map(attribute='health_status') | unique == ['healthy']
        fail_msg: "{{ known.agents | to_json }}"
        quiet: true

    - name: Expect no problem but the permissions that the inventory withholds
      ansible.builtin.assert:
        that: >-
          known.agents | map(attribute='problems') | flatten | map(attribute='text')
          | reject('search', 'lacks (VM.Backup|Datastore.AllocateSpace|VM.GuestAgent)') | list == []
        fail_msg: "{{ known.agents | map(attribute='problems') | to_json }}"
        quiet: true

    - name: Wait until one cluster is reported with all its nodes
      ansible.builtin.include_tasks: tasks/ask.yml
      vars:
        path: /api/proxmox/nodes
        wanted: "{{ told['items'] | default([]) | map(attribute='status') | list == ['online', 'online', 'online'] }}"

    - name: Find the agent that reports the cluster
      ansible.builtin.include_tasks: tasks/ask.yml
      vars:
        path: /api/proxmox/clusters
        wanted: "{{ told['items'] | default([]) | map(attribute='agent_hostname') | select | length == 1 }}"

    # Not the reporting node: its data stays valid for eleven minutes after its last report.
    - name: Choose the node to power off
      ansible.builtin.set_fact:
        dead: "{{ ['pve2', 'pve3'] | difference(asked.json['items'] | map(attribute='agent_hostname')) | first }}"

- name: Verify the configured access
  hosts: proxmox
  gather_facts: false
  tasks:
    - name: Read the permissions of the tokens
      ansible.builtin.command:
        argv: [pvesh, get, /access/permissions, --output-format, json, --userid, "{{ who }}"]
      loop:
        - user: nanny-look@pve
          vms: [Datastore.Audit, Pool.Audit, Sys.Audit, VM.Audit]
        - user: nanny-job@pve
          vms: [Datastore.Audit, Pool.Audit, Sys.Audit, VM.Audit, VM.PowerMgmt, VM.Snapshot]
      loop_control:
        label: "{{ item.user }}"
      vars:
        who: "{{ item.user }}!node-{{ inventory_hostname }}"
      register: held
      changed_when: false # read-only

    - name: Expect exactly these, and none on users
      ansible.builtin.assert:
        that:
          - paths | sort == ['/', '/nodes', '/pool', '/storage', '/vms']
          - (item.stdout | from_json)['/vms'] | sort == item.item.vms
        fail_msg: "{{ item.stdout }}"
        quiet: true
      vars:
        paths: "{{ (item.stdout | from_json).keys() | list }}"
      loop: "{{ held.results }}"
      loop_control:
        label: "{{ item.item.user }}"

    - name: Change the role outside the playbook
      ansible.builtin.command:
        argv: [pvesh, set, /access/roles/NannyLook, --privs, "VM.Audit,Sys.Modify"]
      run_once: true
      changed_when: true # the change under test

    - name: Wait until all nodes report that they lack Sys.Audit
      ansible.builtin.include_tasks: tasks/ask.yml
      vars:
        operator: "{{ hostvars.plane.operator }}"
        path: /api/proxmox/nodes
        wanted: >-
          {{ told['items'] | default([]) | map(attribute='trouble.forbidden', default=0)
             | select('>', 0) | length == 3 }}
      run_once: true # noqa: run-once[task] - one answer is enough

    - name: Expect that they are still in their cluster
      ansible.builtin.assert:
        that: asked.json['items'] | map(attribute='cluster_name') == ['labcluster'] * 3
        fail_msg: "{{ asked.json | to_json }}"
        quiet: true
      run_once: true # noqa: run-once[task] - one answer is enough

    - name: Run the playbook again
      ansible.builtin.include_tasks: ../shared/tasks/play.yml
      vars:
        play_book: nanny.ops.site
        play_vars:
          control_plane_wheelhouse: "{{ lookup('fileglob', molecule_ephemeral_directory ~ '/dist/nanny-ops-*.tar') }}"
          agent_package: "{{ lookup('fileglob', molecule_ephemeral_directory ~ '/dist/*.deb') }}"

    - name: Expect the drift and nothing else
      ansible.builtin.assert:
        that: played.changed.values() | flatten == ["Configure roles, user, token and grants"]
        fail_msg: "{{ played.changed | to_json }}"
        quiet: true

- name: Verify that a container on each node is patched
  hosts: proxmox
  gather_facts: false
  vars:
    operator: "{{ hostvars.plane.operator }}"
  module_defaults: &operator
    group/nanny.ops.nanny:
      url: "{{ operator.url }}"
      token: "{{ operator.token }}"
      ca_file: "{{ operator.ca_file }}"
  tasks:
    - name: Write an inventory of the control plane's hosts
      ansible.builtin.copy:
        content: "plugin: nanny.ops.fleet\nconnection: none\n"
        dest: "{{ molecule_ephemeral_directory }}/nanny.yml"
        mode: "0600"
      delegate_to: localhost
      run_once: true
      changed_when: false # a test file

    - name: Preview nanny.ops.night with the token file that nanny.ops.site has written
      ansible.builtin.command:
        argv: [ansible-playbook, nanny.ops.night, --check]
        chdir: "{{ molecule_ephemeral_directory }}"
      environment: "{{ outside | combine({'NANNY_TOKEN_FILE': site_token_file}) }}"
      delegate_to: localhost
      run_once: true # noqa: run-once[task] - one plan has all guests
      register: preview
      changed_when: false # read-only
      failed_when: "preview.rc != 0 or 'db1: package updates' not in preview.stdout"

    - name: Dry-run a patch of one package in each container
      ansible.builtin.include_tasks:
        file: ../shared/tasks/play.yml
        apply: &as_operator
          environment:
            NANNY_OPS_URL: "{{ operator.url }}"
            NANNY_OPS_TOKEN: "{{ operator.token }}"
            NANNY_OPS_CA_FILE: "{{ operator.ca_file }}"
      vars: &patch
        play_book: nanny.ops.patch
        play_options: [--check, --inventory, "{{ molecule_ephemeral_directory }}/nanny.yml"]
        play_vars:
          patch_hosts: nanny_lxc
          patch_only: [nanny-demo-tls]
          patch_recheck_minutes: 0
          patch_protect: none # the containers' storage has no snapshots, and the token may not make backups

    - name: Expect changes to be reported but not applied
      ansible.builtin.include_tasks: tasks/versions.yml

    - name: Expect the first version
      ansible.builtin.assert:
        that:
          - played.changed.values() | flatten == ["List the updates of each guest"] * 3
          - versions['nanny-demo-tls'] == '3.0.1-1'
          - upgrades == 0
        fail_msg: "{{ versions | to_json }} {{ upgrades }} {{ played | to_json }}"
        quiet: true

    - name: Patch it
      ansible.builtin.include_tasks:
        file: ../shared/tasks/play.yml
        apply: *as_operator
      vars:
        <<: *patch
        play_options: [--inventory, "{{ molecule_ephemeral_directory }}/nanny.yml"]

    - name: Read the container's versions
      ansible.builtin.include_tasks: tasks/versions.yml

    - name: Expect only that package to change
      ansible.builtin.assert:
        that:
          - played.changed.values() | flatten == ["Patch the guests in a rollout with snapshot and rollback"]
          - versions['nanny-demo-tls'] == '3.0.1-1+deb12u1'
          - versions['nanny-demo-lib'] == '2.4-1'
          - upgrades == 1
        fail_msg: "{{ versions | to_json }} {{ upgrades }} {{ played | to_json }}"
        quiet: true

- name: Verify that other nodes continue when one loses power
  hosts: proxmox
  gather_facts: false
  vars:
    operator: "{{ hostvars.plane.operator }}"
    dead: "{{ hostvars.plane.dead }}"
  module_defaults: *operator
  tasks:
    - name: Order a patch that waits after its script
      nanny.ops.order:
        hostname: "{{ dead }}"
        vmid: "{{ containers[dead] }}"
        only: [nanny-demo-lib]
        bake_seconds: 45
        wait: false
      delegate_to: localhost
      register: interrupted
      when: inventory_hostname == dead

    - name: Wait until the script has finished
      ansible.builtin.command:
        argv:
          - pct
          - exec
          - "{{ containers[dead] }}"
          - --
          - dpkg-query
          - --show
          - --showformat=${Version} ${db:Status-Status}
          - nanny-demo-lib
      register: done
      until: done.stdout == '2.5-1 installed'
      retries: 60
      delay: 1
      changed_when: false # read-only
      when: inventory_hostname == dead

    - name: Cut the power of that node
      ansible.builtin.include_tasks: ../shared/tasks/power.yml
      vars:
        power_machine: "{{ dead }}"
        power_state: cut

    - name: Place an order for the offline node
      nanny.ops.order:
        hostname: "{{ dead }}"
        vmid: "{{ containers[dead] }}"
        wait: false
      delegate_to: localhost
      run_once: true
      register: waiting

    - name: Patch the others
      nanny.ops.order:
        hostname: "{{ inventory_hostname }}"
        vmid: "{{ containers[inventory_hostname] }}"
        wait_timeout: 600
      delegate_to: localhost
      register: patched
      when: inventory_hostname != dead

    - name: Read the versions in the other containers
      ansible.builtin.include_tasks: tasks/versions.yml
      when: inventory_hostname != dead

    - name: Expect each package to be upgraded once
      ansible.builtin.assert:
        that:
          - patched.changed
          - versions['nanny-demo-web'] == '1.1-1'
          - versions['nanny-demo-lib'] == '2.5-1'
          - upgrades == 4
        fail_msg: "{{ versions | default({}) | to_json }} {{ upgrades | default('') }} {{ patched | to_json }}"
        quiet: true
      when: inventory_hostname != dead

    - name: Expect that the node is reported as offline
      ansible.builtin.include_tasks: tasks/ask.yml
      vars:
        path: "/api/proxmox/nodes?name={{ dead }}"
        wanted: "{{ told['items'] | default([]) | map(attribute='status') | list == ['offline'] }}"
      run_once: true # noqa: run-once[task] - one answer is enough

    - name: Power the node on
      ansible.builtin.include_tasks: ../shared/tasks/power.yml
      vars:
        power_machine: "{{ dead }}"
        power_state: boot

    - name: Wait for the interrupted and the queued order
      nanny.ops.order_info:
        order_id: "{{ item }}"
      delegate_to: localhost
      register: ended
      until: ended.orders[0].status in ['completed', 'failed', 'cancelled', 'expired']
      retries: 100
      delay: 3
      loop: ["{{ hostvars[dead].interrupted.order.id }}", "{{ waiting.order.id }}"]
      run_once: true # noqa: run-once[task] - there are two orders, whatever the number of nodes

    - name: Expect that both succeeded
      ansible.builtin.assert:
        that: ended.results | map(attribute='orders') | flatten | map(attribute='status') | unique == ['completed']
        fail_msg: "{{ ended.results | map(attribute='orders') | flatten | to_json }}"
        quiet: true
      run_once: true # noqa: run-once[task] - there are two orders, whatever the number of nodes

    - name: Read the versions in all containers
      ansible.builtin.include_tasks: tasks/versions.yml

    - name: Expect that nothing was done twice
      ansible.builtin.assert:
        that:
          - versions['nanny-demo-web'] == '1.1-1'
          - versions['nanny-demo-lib'] == '2.5-1'
          - upgrades == 4
        fail_msg: "{{ versions | to_json }} {{ upgrades }}"
        quiet: true

    - name: Wait until all nodes are online
      ansible.builtin.include_tasks: tasks/ask.yml
      vars:
        path: /api/proxmox/nodes
        wanted: "{{ told['items'] | default([]) | map(attribute='status') | list == ['online', 'online', 'online'] }}"
      run_once: true # noqa: run-once[task] - one answer is enough

    - name: Run nanny.ops.site again, with the paths of the packages
      ansible.builtin.include_tasks: ../shared/tasks/play.yml
      vars:
        play_book: nanny.ops.site
        play_vars:
          control_plane_wheelhouse: "{{ lookup('fileglob', molecule_ephemeral_directory ~ '/dist/nanny-ops-*.tar') }}"
          agent_package: "{{ lookup('fileglob', molecule_ephemeral_directory ~ '/dist/*.deb') }}"

    - name: Expect no change
      ansible.builtin.assert:
        that: played.changed.values() | flatten == []
        fail_msg: "{{ played.changed | to_json }}"
        quiet: true
