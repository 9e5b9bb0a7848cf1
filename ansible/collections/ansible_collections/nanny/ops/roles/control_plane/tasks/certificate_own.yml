---
- name: Create or renew the CA and the certificate
  ansible.builtin.command:
    argv: >-
      {{ [control_plane_program, 'certificate', 'make', '--directory', control_plane_tls_folder]
         + control_plane_names | map('regex_replace', '^', '--name=') | list
         + (['--dry-run'] if ansible_check_mode else []) }}
  register: control_plane_made
  changed_when: "'Nothing to do' not in control_plane_made.stdout"
  check_mode: false # in check mode it only reports, by --dry-run
  when: not ansible_check_mode or control_plane_installed
  notify: Restart the control plane
