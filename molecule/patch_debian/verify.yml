---
- name: Verify the result of the first run
  hosts: all
  gather_facts: false
  tasks:
    - name: List the packages
      ansible.builtin.raw: dpkg-query --show --showformat='${Version} ' 'nanny-demo-*'
      register: installed
      changed_when: false # read-only

    - name: Expect all upgrades except held ones
      ansible.builtin.assert:
        that: installed.stdout == expected[inventory_hostname]
        fail_msg: "{{ installed.stdout }}"
        quiet: true
      vars:
        expected:
          debian12: "1.1-1 2.5-1 3.0.1-1+deb12u1 1.0-1 "
          debian13: "1.1-1 2.5-1 3.0.1-1 1.1-1 "
          ct101: "1.1-1 2.5-1 3.0.1-1+deb12u1 1.1-1 "

    - name: Check for leftover files
      ansible.builtin.raw: ls -d /var/tmp/nanny-* | grep -v nanny-apt-cache
      register: left
      changed_when: false # read-only
      failed_when: left.rc == 0

- name: Verify that a held package is reported, and upgraded after its release
  hosts: debian12
  gather_facts: false
  vars:
    case_target: "{{ inventory_hostname }}"
  tasks:
    - name: Run with the inventory's hold
      ansible.builtin.include_tasks: ../shared/tasks/patch_case.yml
      vars:
        case_outcome: nothing_to_do

    - name: Expect the reason
      ansible.builtin.assert:
        that:
          - told.report.left | map(attribute='why') == ['exception']
          - told.report.left | map(attribute='reason') == ['not before Friday']
        fail_msg: "{{ told.report.left | to_json }}"
        quiet: true

    - name: Run without the hold, security updates only
      ansible.builtin.include_tasks: ../shared/tasks/patch_case.yml
      vars:
        case_vars: {patch_holds: [], patch_security_only: true}
        case_outcome: nothing_to_do

    - name: Run without the hold, for one package
      ansible.builtin.include_tasks: ../shared/tasks/patch_case.yml
      vars:
        case_vars: {patch_holds: [], patch_only: [nanny-demo-web]}
        case_outcome: ok
        case_changed: true

    - name: Expect that package
      ansible.builtin.assert:
        that: told.package_list | map(attribute='name') == ['nanny-demo-web']
        fail_msg: "{{ told.package_list | to_json }}"
        quiet: true

    - name: Run on the node with an administrator's hold
      ansible.builtin.include_tasks: ../shared/tasks/patch_case.yml
      vars:
        case_target: debian13
        case_outcome: nothing_to_do

    - name: Expect that it is reported as held
      ansible.builtin.assert:
        that: told.report.left | map(attribute='why') == ['held']
        fail_msg: "{{ told.report.left | to_json }}"
        quiet: true

- name: Verify that each failure has its own outcome
  hosts: debian12
  gather_facts: false
  vars:
    case_target: "{{ inventory_hostname }}"
  tasks:
    - name: Add a repository that does not exist
      ansible.builtin.copy:
        content: "deb [trusted=yes] file:/srv/nowhere stable main\n"
        dest: /etc/apt/sources.list.d/dead.list
        mode: "0644"

    - name: Run with some repositories unreachable
      ansible.builtin.include_tasks: ../shared/tasks/patch_case.yml
      vars:
        case_outcome: partial
        case_reason: file:/srv/nowhere

    - name: Run and accept a partial result
      ansible.builtin.include_tasks: ../shared/tasks/patch_case.yml
      vars:
        case_vars: {patch_accept: [partial]}
        case_outcome: partial

    - name: Run with all repositories unreachable
      ansible.builtin.include_tasks: tasks/broken_repository.yml

    - name: Remove the repository
      ansible.builtin.file:
        path: /etc/apt/sources.list.d/dead.list
        state: absent

    - name: Hold the lock of dpkg
      ansible.builtin.command:
        argv:
          - systemd-run
          - --unit=hold-lock
          - python3
          - -c
          - |
            import fcntl, time
            with open("/var/lib/dpkg/lock-frontend", "w") as held:
                fcntl.lockf(held, fcntl.LOCK_EX)
                time.sleep(600)
      changed_when: true # an injected fault

    - name: Run while the lock is held
      ansible.builtin.include_tasks: ../shared/tasks/patch_case.yml
      vars:
        case_vars: {patch_lock_timeout_seconds: 3}
        case_outcome: blocked
        case_reason: python3

    - name: Release the lock
      ansible.builtin.systemd_service:
        name: hold-lock
        state: stopped

    - name: Run a script that never ends
      ansible.builtin.include_tasks: ../shared/tasks/patch_case.yml
      vars:
        case_vars:
          patch_script: "{{ molecule_scenario_directory }}/files/endless"
          patch_timeout_seconds: 3
        case_outcome: timed_out

    - name: Check for its processes
      ansible.builtin.command:
        argv: [pgrep, --full, sleep 4242]
      register: running
      changed_when: false # read-only
      failed_when: running.rc != 1

- name: Verify that runs exclude each other and survive a lost connection
  hosts: debian12
  gather_facts: false
  vars:
    case_target: "{{ inventory_hostname }}"
  tasks:
    - name: Run a slow script in the background
      ansible.builtin.include_tasks: tasks/beside.yml

    - name: Start a second run
      ansible.builtin.include_tasks: ../shared/tasks/patch_case.yml
      vars:
        case_outcome: blocked
        case_reason: Another patch run

    - name: Drop all connections shortly
      ansible.builtin.command:
        # By default a timer may be a minute late, and would then hit a later task.
        cmd: systemd-run --on-active=5 --timer-property=AccuracySec=100ms pkill --signal=KILL --full ^sshd.*notty
      changed_when: true # an injected fault

    - name: Reconnect
      ansible.builtin.wait_for_connection:
        delay: 10
        timeout: 60

    - name: Let the slow script end
      ansible.builtin.file:
        path: /run/slow-may-end
        state: touch
        mode: "0600"

    - name: Wait for the first run
      ansible.builtin.async_status:
        jid: "{{ beside.ansible_job_id }}"
      delegate_to: localhost
      register: ended
      until: ended.finished
      retries: 60
      delay: 2

    - name: Expect its list
      ansible.builtin.assert:
        that:
          - first.outcome == "ok"
          - first.package_list | map(attribute='name') == ["slow"]
        fail_msg: "{{ first | to_json }}"
        quiet: true
      vars:
        first_file: "{{ molecule_ephemeral_directory }}/beside/debian12.json"
        first: "{{ lookup('ansible.builtin.file', first_file) | from_json }}"

- name: Verify that a reboot is confirmed, and that a failed canary stops the others
  hosts: debian12
  gather_facts: false
  vars:
    case_target: "{{ inventory_hostname }}"
  tasks:
    - name: Mark a reboot as required
      ansible.builtin.shell: touch /run/reboot-required && echo libc6 >/run/reboot-required.pkgs
      changed_when: true # an injected fault

    - name: Run with a reboot
      ansible.builtin.include_tasks: ../shared/tasks/patch_case.yml
      vars:
        case_vars: {patch_reboot: if-required}
        case_outcome: nothing_to_do
        case_changed: true

    - name: Expect that it is not needed any more
      ansible.builtin.assert:
        that: told.report.reboot_required is false
        quiet: true

    - name: Check the reboot marker
      ansible.builtin.stat:
        path: /run/reboot-required
      register: wish

    - name: Expect that the machine has rebooted
      ansible.builtin.assert:
        that: not wish.stat.exists
        quiet: true

    - name: Run with a failing first host
      ansible.builtin.include_tasks: ../shared/tasks/play.yml
      vars:
        play_book: "{{ molecule_scenario_directory }}/../shared/patch.yml"
        play_vars: {patch_script_args: --no-such-option}
        play_fails: true

    - name: Expect that the other hosts are unchanged
      ansible.builtin.assert:
        that: played.failed | map(attribute='host') | unique == ['debian12'] and 'debian13' not in played.done
        fail_msg: "{{ played | to_json }}"
        quiet: true

- name: Verify that a stopped container is unreachable
  hosts: debian13
  gather_facts: false
  tasks:
    - name: Stop it
      ansible.builtin.command:
        argv: [lxc-stop, --lxcpath, /run/lab/lxc, --name, lab-101, --kill]
      changed_when: true # an injected fault

    - name: Run the playbook
      ansible.builtin.include_tasks: ../shared/tasks/play.yml
      vars:
        play_book: "{{ molecule_scenario_directory }}/../shared/patch.yml"
        play_options: [--limit, ct101]
        play_fails: true

    - name: Expect that this is reported
      ansible.builtin.assert:
        that: played.failed | map(attribute='message') | join is search("container '101' not running")
        fail_msg: "{{ played | to_json }}"
        quiet: true
