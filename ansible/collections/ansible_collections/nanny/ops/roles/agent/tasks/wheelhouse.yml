---
- name: Check which version is in use
  ansible.builtin.stat:
    path: "{{ agent_home }}/current"
  register: agent_current

- name: Check for the installer's units
  ansible.builtin.stat:
    path: /etc/systemd/system/nanny-agent.service
  register: agent_unit

- name: Install
  when: not agent_unit.stat.exists or agent_current.stat.lnk_source | default("") | basename != agent_version
  block:
    - name: Create a folder for the wheelhouse
      ansible.builtin.file:
        path: "{{ agent_cache }}/{{ agent_version }}"
        state: directory
        owner: root
        group: root
        mode: "0755"

    - name: Unpack the wheelhouse
      ansible.builtin.unarchive:
        src: "{{ agent_file }}"
        dest: "{{ agent_cache }}/{{ agent_version }}"
        owner: root
        group: root
      when: not ansible_check_mode # the folder is not there then

    - name: Run the installer
      ansible.builtin.command:
        argv: ["{{ agent_cache }}/{{ agent_version }}/install.sh", --service]
      changed_when: true # runs only if the version or the units differ
      notify: Restart the agent
