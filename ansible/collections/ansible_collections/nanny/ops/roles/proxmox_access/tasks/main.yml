---
- name: Check the facts before each task
  when: lookup('nanny.ops.check_facts')
  block:
    # Only the first certificate of a node's file: a public CA may follow it.
    - name: Read the certificates of the cluster's CA and nodes
      ansible.builtin.command:
        argv:
          - sh
          - -c
          - |
            cat /etc/pve/pve-root-ca.pem || exit
            for file in /etc/pve/nodes/*/pveproxy-ssl.pem /etc/pve/nodes/*/pve-ssl.pem; do
                [ ! -f "$file" ] || sed -n '/-BEGIN CERTIFICATE-/,/-END CERTIFICATE-/{p;/-END CERTIFICATE-/q;}' "$file"
            done
      register: proxmox_access_authority
      changed_when: false # read-only
      check_mode: false
      when: proxmox_access_ca_certificate == "" and proxmox_access_validate_certs | bool

    - name: Set up read access
      ansible.builtin.include_tasks: access.yml
      vars:
        proxmox_access_kind: "{{ proxmox_access_kinds.look }}"

    - name: Pass the secret to the agent role
      ansible.builtin.set_fact:
        proxmox_access_look_token: "{{ proxmox_access_made.token_id }}={{ proxmox_access_made.secret }}"
      no_log: true
      when: proxmox_access_made.secret | length > 0

    - name: Set up access for jobs
      ansible.builtin.include_tasks: access.yml
      vars:
        proxmox_access_kind: "{{ proxmox_access_kinds.job }}"

    - name: Pass the secret for jobs to the agent role
      ansible.builtin.set_fact:
        proxmox_access_job_token: "{{ proxmox_access_made.token_id }}={{ proxmox_access_made.secret }}"
      no_log: true
      when: proxmox_access_made.secret | length > 0
