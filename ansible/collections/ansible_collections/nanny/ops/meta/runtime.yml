---
requires_ansible: ">=2.19.0"
plugin_routing:
  modules:
    # These modules send credentials, so their action first checks the host's facts.
    agent:
      action_plugin: nanny.ops.checked
    agent_info:
      action_plugin: nanny.ops.checked
    cve_info:
      action_plugin: nanny.ops.checked
    downgrade:
      action_plugin: nanny.ops.checked
    enrollment_token:
      action_plugin: nanny.ops.checked
    enrollment_token_info:
      action_plugin: nanny.ops.checked
    guest_exclusion:
      action_plugin: nanny.ops.checked
    guest_info:
      action_plugin: nanny.ops.checked
    hold:
      action_plugin: nanny.ops.checked
    hold_info:
      action_plugin: nanny.ops.checked
    image_info:
      action_plugin: nanny.ops.checked
    investigation:
      action_plugin: nanny.ops.checked
    investigation_info:
      action_plugin: nanny.ops.checked
    notification:
      action_plugin: nanny.ops.checked
    order:
      action_plugin: nanny.ops.checked
    order_info:
      action_plugin: nanny.ops.checked
    pause:
      action_plugin: nanny.ops.checked
    proxmox_access:
      action_plugin: nanny.ops.checked
    release_upgrade:
      action_plugin: nanny.ops.checked
    rollout:
      action_plugin: nanny.ops.checked
    rollout_info:
      action_plugin: nanny.ops.checked
    schedule:
      action_plugin: nanny.ops.checked
    schedule_info:
      action_plugin: nanny.ops.checked
    script:
      action_plugin: nanny.ops.checked
    script_info:
      action_plugin: nanny.ops.checked
    team:
      action_plugin: nanny.ops.checked
    team_info:
      action_plugin: nanny.ops.checked
    token:
      action_plugin: nanny.ops.checked
    token_info:
      action_plugin: nanny.ops.checked
    user:
      action_plugin: nanny.ops.checked
    user_info:
      action_plugin: nanny.ops.checked
    window:
      action_plugin: nanny.ops.checked
    window_info:
      action_plugin: nanny.ops.checked
action_groups:
  nanny:
    - agent
    - agent_info
    - cve_info
    - downgrade
    - enrollment_token
    - enrollment_token_info
    - guest_exclusion
    - pause
    - guest_info
    - hold
    - hold_info
    - image_info
    - investigation
    - investigation_info
    - notification
    - order
    - order_info
    - release_upgrade
    - rollout
    - rollout_info
    - schedule
    - schedule_info
    - script
    - script_info
    - team
    - team_info
    - token
    - token_info
    - user
    - user_info
    - window
    - window_info
