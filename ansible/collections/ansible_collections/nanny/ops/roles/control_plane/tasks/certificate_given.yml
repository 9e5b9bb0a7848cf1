---
- name: Create the folder for the certificate
  ansible.builtin.file:
    path: "{{ control_plane_tls_folder }}"
    state: directory
    owner: root
    group: root
    mode: "0755"

- name: Remove the local CA, which would replace the certificate
  ansible.builtin.file:
    path: "{{ control_plane_tls_folder }}/{{ item }}"
    state: absent
  loop: [ca-key.pem, ca.pem]

- name: Copy the certificate
  ansible.builtin.copy:
    src: "{{ control_plane_tls_certificate }}"
    dest: "{{ control_plane_tls_folder }}/cert.pem"
    owner: root
    group: root
    mode: "0644"
  notify: Restart the control plane

- name: Inspect the key
  ansible.builtin.stat:
    path: "{{ control_plane_tls_folder }}/key.pem"
    checksum_algorithm: sha256
  register: control_plane_key

# Uses pipelining and standard input, so that a key from a vault is written to no other file.
- name: Write the key
  ansible.builtin.command:
    argv:
      - install
      - --mode=0640
      - --group={{ control_plane_user }}
      - /dev/stdin
      - "{{ control_plane_tls_folder }}/key.pem"
    stdin: "{{ key }}"
  changed_when: true # runs only if there is another key or none
  no_log: true
  when: control_plane_key.stat.checksum | default("") != (key ~ "\n") | hash("sha256")
  vars:
    ansible_pipelining: true
    key: "{{ lookup('ansible.builtin.file', control_plane_tls_key) }}"
  notify: Restart the control plane

- name: Restrict the key to the control plane
  ansible.builtin.file:
    path: "{{ control_plane_tls_folder }}/key.pem"
    owner: root
    group: "{{ control_plane_user }}"
    mode: "0640"
  when: not ansible_check_mode or control_plane_key.stat.exists
