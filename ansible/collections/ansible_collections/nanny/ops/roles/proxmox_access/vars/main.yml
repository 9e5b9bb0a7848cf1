---
# The files that the role agent writes.
proxmox_access_kinds:
  look:
    user: "{{ proxmox_access_look_user }}"
    role: NannyLook
    may: "{{ proxmox_access_look }}"
    guests: [/vms]
    storages: [/storage]
    wanted: "{{ proxmox_access_state == 'present' }}"
    file: /etc/credstore/nanny-agent.pve-token
  job:
    user: "{{ proxmox_access_job_user }}"
    role: NannyJob
    may: "{{ proxmox_access_jobs }}"
    guests: "{{ proxmox_access_guests }}"
    storages: "{{ proxmox_access_storages }}"
    wanted: "{{ proxmox_access_state == 'present' and proxmox_access_jobs | length > 0 }}"
    file: /etc/nanny-ops/pve-job-token
