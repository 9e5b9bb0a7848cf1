---
# An image that runs playbooks and rulebooks with this collection; ./run collection builds the archive that it needs.
version: 3
images:
  base_image:
    name: fedora:43
dependencies:
  ansible_core:
    package_pip: ansible-core>=2.19
  ansible_runner:
    package_pip: ansible-runner>=2.4.3
  python_interpreter:
    package_system: python3
  python:
    - ansible-rulebook>=1.3,<2
  galaxy:
    collections:
      - name: collections/nanny-ops-0.11.0.tar.gz
        type: file
additional_build_files:
  - src: ../../dist/nanny-ops-0.11.0.tar.gz
    dest: collections
