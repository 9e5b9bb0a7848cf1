---
# Rolls out an agent version: one node first, then growing batches. If the new version does not report in time, the
# node is rolled back and the rollout stops.
#
#   ansible-playbook playbooks/rollout_agents.yml --inventory nodes.yml \
#     --extra-vars rollout_package=dist/nanny-agent_0.11.0_amd64.deb \
#     --extra-vars rollout_package_before=dist/nanny-agent_PREVIOUS-VERSION_amd64.deb
#
# A release stored on the control plane works too, by its ID: rollout_release and rollout_release_before.
- name: Install or upgrade agents
  hosts:
    - >-
      {{ rollout_hosts | default('agents:new' if 'agents' in groups or 'new' in groups
         else ['nanny_hosts', 'all'] | select('in', groups) | first) }}
    - "&all" # excludes the implicit localhost, which a pattern may name
  serial: "{{ rollout_batches | default([1, '10%', '25%']) }}"
  max_fail_percentage: "{{ rollout_max_fail_percentage | default(0) }}"
  gather_facts: false
  vars:
    rollout_archives: {}
  tasks:
    - name: Check the facts before each task
      when: lookup('nanny.ops.check_facts')
      block:
        - name: Require a release or a package
          ansible.builtin.assert:
            that: (rollout_release | default('') ~ rollout_package | default('')) != ''
            fail_msg: Give rollout_release, the id of a release, or rollout_package, a Debian package of the agent.
            quiet: true

        - name: Fetch the releases
          ansible.builtin.include_tasks: tasks/release.yml
          loop: "{{ [rollout_release | default(''), rollout_release_before | default('')] | select }}"
          loop_control:
            loop_var: rollout_wanted

        - name: Try the new version
          vars:
            rollout_before: "{{ (rollout_package_before | default('') ~ rollout_release_before | default('')) != '' }}"
          block:
            - name: Install and wait for the agent's report
              ansible.builtin.include_role:
                name: nanny.ops.agent
              vars:
                agent_package: "{{ rollout_package | default('') }}"
                agent_wheelhouse: "{{ rollout_archives[rollout_release | default('')] | default('') }}"
          rescue:
            - name: Roll back to the earlier version
              ansible.builtin.include_role:
                name: nanny.ops.agent
              vars:
                agent_package: "{{ rollout_package_before | default('') }}"
                agent_wheelhouse: "{{ rollout_archives[rollout_release_before | default('')] | default('') }}"
              when: rollout_before

            - name: Stop the rollout
              ansible.builtin.fail:
                msg: "The new version on {{ inventory_hostname }} did not report; {{ rollout_end }}."
              vars:
                rollout_again: the previous version was restored
                rollout_nothing: no previous version was given for a rollback
                rollout_end: "{{ rollout_again if rollout_before else rollout_nothing }}"
