---
# A new control plane queries advisories, registries and GitHub, as after ./run install. An existing control plane
# keeps what it has, because an upgrade must not make it contact a further host. control_plane_settings overrides both.
- name: Read the present settings
  ansible.builtin.command:
    argv: [grep, --only-matching, --extended-regexp, '^ *[a-z_]+ *= *("on")?', "{{ control_plane_settings_file }}"]
  register: control_plane_present_settings
  changed_when: false # read-only
  environment:
    LC_ALL: C
  # An unreadable file must not pass as that of a new control plane.
  failed_when:
    - control_plane_present_settings.rc | default(-1) not in [0, 1]
    - "'No such file' not in control_plane_present_settings.stderr | default('')"
  check_mode: false

- name: Choose the sources on the internet
  ansible.builtin.set_fact:
    control_plane_sources: "{{ dict((kept if lines else for_new) | product(['on'])) }}"
  vars:
    lines: "{{ control_plane_present_settings.stdout_lines | map('replace', ' ', '') }}"
    kept: >-
      {{ lines | select('match', '(advisory_feeds|image_checks|application_checks)="on"')
         | map('split', '=') | map('first') }}
    advisories: "{{ control_plane_settings.advisory_feeds | default('on') in ['on', true] }}"
    images: "{{ control_plane_settings.image_checks | default(advisories) in ['on', true] }}"
    for_new: >-
      {{ (['advisory_feeds'] if advisories else []) + (['image_checks', 'application_checks'] if images else []) }}
