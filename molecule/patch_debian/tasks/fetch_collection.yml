---
# Installs community.proxmox below `fetched`. It comes from the package that contains it on PyPI, locked by its
# hash.
- name: Check whether it exists
  ansible.builtin.stat:
    path: "{{ fetched }}/ansible_collections/community/proxmox/MANIFEST.json"
  register: fetched_manifest

- name: Fetch it
  when: not fetched_manifest.stat.exists
  vars:
    fetched_python: "{{ ansible_playbook_python }}"
  block:
    - name: Download the package
      ansible.builtin.command:
        argv:
          - "{{ fetched_python }}"
          - -m
          - pip
          - download
          - --quiet
          - --no-deps
          - --require-hashes
          - --requirement={{ molecule_scenario_directory }}/../../requirements/galaxy.txt
          - --dest={{ fetched }}/packages
      changed_when: true # runs only if it is not there

    - name: Extract the collection
      ansible.builtin.command:
        argv: ["{{ fetched_python }}", -c, "{{ take }}", "{{ fetched }}"]
      changed_when: true # as above
      vars:
        take: |
          import sys, zipfile
          from pathlib import Path
          folder, wanted = Path(sys.argv[1]), "ansible_collections/community/proxmox/"
          for wheel in folder.glob("packages/*.whl"):
              with zipfile.ZipFile(wheel) as packed:
                  packed.extractall(folder, [one for one in packed.namelist() if one.startswith(wanted)])
              wheel.unlink()
