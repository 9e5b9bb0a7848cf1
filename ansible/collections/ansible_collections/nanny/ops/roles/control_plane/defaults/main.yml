---
control_plane_state: present
control_plane_wheelhouse: ""
control_plane_host: "{{ '127.0.0.1' if control_plane_tls == 'none' else '0.0.0.0' }}"
control_plane_port: 8443
control_plane_names: "{{ [ansible_host | default(inventory_hostname), inventory_hostname] | unique }}"
control_plane_url: "{{ 'https://' ~ control_plane_names[0] ~ ':' ~ control_plane_port if control_plane_names else '' }}"
control_plane_settings: {}
control_plane_tls: own
control_plane_tls_certificate: ""
control_plane_tls_key: ""
control_plane_tls_authority: ""
control_plane_ca_file: ""
control_plane_database: sqlite
control_plane_database_url_file: ""
control_plane_admin_email: ""
control_plane_admin_password: "{{ lookup('ansible.builtin.env', 'NANNY_OPS_ADMIN_PASSWORD') }}"
control_plane_backup: true
control_plane_backup_time: "*-*-* 02:30:00"
control_plane_healthy_seconds: 90
control_plane_token_name: rollout
control_plane_token_minutes: 60
control_plane_token_scopes: [read, enrol, admin]
control_plane_token_hosts: []
control_plane_token_is_change: true
