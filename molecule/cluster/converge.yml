---
- name: Converge
  hosts: localhost
  gather_facts: false
  tasks:
    - name: Run nanny.ops.site outside the clone
      ansible.builtin.command:
        argv: [ansible-playbook, nanny.ops.site, -i, "{{ lookup('env', 'MOLECULE_INVENTORY_FILE') | dirname }}"]
        chdir: "{{ molecule_ephemeral_directory }}"
      environment: "{{ outside }}"
      register: site
      changed_when: site.stdout is search('changed=[1-9]')

    - name: Show its recap
      ansible.builtin.debug:
        msg: "{{ site.stdout_lines | select('search', 'unreachable=') }}"
