---
security_fixes:
  - A fact from a managed host could replace a variable such as ``nanny_control_plane``, and so receive the API token.
    The playbooks, roles, modules and lookups now fail for a host with such a fact. Replace your tokens.
  - The playbook ``site`` writes its token below ``~/.config/nanny-ops`` instead of beside the inventory. It revokes the
    token of ``nanny-ops-token.json``, and removes that file.
breaking_changes:
  - Facts, including those of ``set_fact`` with ``cacheable``, must not have the names of the collection's variables,
    unless ``inject_facts_as_vars`` is off.
bugfixes:
  - guest lookup, playbook ``patch`` - refuse a host if another guest of the cluster has its name and is not in the
    inventory, because ``community.proxmox`` merges such guests into one host.
