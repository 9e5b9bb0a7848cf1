---
agent_home: /opt/nanny-agent
agent_program: "{{ agent_home }}/bin/nanny-agent"
agent_cache: /var/cache/nanny-agent
agent_token_file: /var/lib/nannyagent/token.json
# A guest's own report is not trusted: a host that has an agent is in the inventory as a host, too.
agent_known_as: >-
  {{ nanny_agent_id | default(agent_identity.stdout if nanny is not defined and nanny_guest_id is not defined
     else nanny.agent_id if nanny is defined and nanny.kind == 'host' else '') }}
agent_version: >-
  {{ agent_package | basename | regex_replace('^nanny-agent_([^_]+)_[^_]+[.]deb$', '\1') if agent_package
     and agent_package | basename is match('nanny-agent_[^_]+_[^_]+[.]deb$')
     else agent_wheelhouse | basename | regex_replace('^nanny-agent-(.+)[.]tar$', '\1') if agent_wheelhouse
     and agent_wheelhouse | basename is match('nanny-agent-.+[.]tar$')
     else '' }}
# In check mode the units of a package or installer do not exist yet and cannot be queried.
agent_is_there: "{{ agent_installed.stdout.startswith('ii ') if agent_package else agent_unit.stat.exists }}"
# Ansible searches beside roles and playbooks, but users give paths relative to their working directory.
agent_from_here: "{{ ['.' | realpath, agent_package or agent_wheelhouse] | path_join }}"
agent_file: "{{ agent_from_here if agent_from_here is file else agent_package or agent_wheelhouse }}"
agent_template: settings.toml.j2
# A policy that the agent cannot read, for a mistake or since the agent is older, counts as strict if it has the key.
agent_former_policy: >-
  {{ {'own_scripts': []} if agent_unread_policy.rc | default(1) == 0
     else agent_present_policy.stdout | default('{}', true) | from_json }}
# Agents before 0.10.0 run any script without the key, so it is written for each agent that knows it.
agent_default_policy: >-
  {{ {'own_scripts': []} if 'own_scripts' in agent_former_policy
     and 'own_scripts' not in (agent_policy or {}) | map('lower') | map('replace', '-', '_') else {} }}
agent_files:
  - path: /etc/nanny-ops/ca.pem
    content: "{{ agent_ca_certificate }}"
    wanted: "{{ agent_ca_certificate != '' }}"
  - path: /etc/nanny-ops/policy.toml
    content: >-
      {{ lookup('ansible.builtin.template', agent_template,
                template_vars={'settings': agent_default_policy | combine(agent_policy or {})}) }}
    wanted: "{{ agent_policy is not none }}"
  - path: /etc/nanny-ops/helper.toml
    content: >-
      {{ lookup('ansible.builtin.template', agent_template, template_vars={'settings': agent_helper_settings}) }}
    wanted: "{{ agent_helper_settings | length > 0 }}"
  - path: /etc/nanny-ops/trusted-keys
    content: "{{ agent_trusted_keys | join('\n') }}\n"
    wanted: "{{ agent_trusted_keys | length > 0 }}"
agent_connection:
  url: "{{ agent_url }}"
  helper_socket: /run/nanny-agent-helper.socket
agent_authority: "{{ {'ca_file': '/etc/nanny-ops/ca.pem'} if agent_ca_certificate else {} }}"
agent_pin: "{{ {'pin_sha256': agent_pin_sha256} if agent_pin_sha256 else {} }}"
agent_saved_pins: /var/lib/nanny-ops-pins.txt
# The list of what remains has paragraphs: a heading with indented lines.
agent_paragraph: '(?m)^\S.*(?:\n .*)*'
# What only the agent's records tell: the kernel pin, and the versions in comments below the heading of pins.
agent_present_pins: >-
  {{ agent_found.stdout | default('') | regex_findall(agent_paragraph)
     | select('match', '(?s)Pins.*#') | list
     + agent_kernel_trial.stdout | default('') | regex_findall(agent_paragraph)
     | select('search', 'pinned') | list }}
agent_former_pins: >-
  {{ agent_earlier_pins.stdout | default('') | regex_findall(agent_paragraph)
     | reject('in', agent_present_pins) | list }}
agent_all_pins: "{{ (agent_present_pins + agent_former_pins) | sort }}"
agent_remains: >-
  {{ (agent_found.stdout_lines if agent_found.rc == 0
      else ['It is unknown what remains: ' ~ agent_found.stderr | default('') | default(agent_found.msg, true)])
     + (['These pins were found when the agent was removed:']
        + agent_former_pins | map('split', agent_newline) | flatten
        if agent_former_pins else [])
     + (['When you have removed the pins, run: rm ' ~ agent_saved_pins]
        if agent_state == 'purged' and agent_all_pins else []) }}
agent_newline: "\n"
