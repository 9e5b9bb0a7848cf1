---
requires_ansible: ">=2.19.0"
plugin_routing:
  modules: # former names
    operation:
      redirect: nanny.ops.order
    operation_info:
      redirect: nanny.ops.order_info
    package_exception:
      redirect: nanny.ops.hold
    package_exception_info:
      redirect: nanny.ops.hold_info
action_groups:
  nanny:
    - agent
    - agent_info
    - cve_info
    - downgrade
    - enrollment_token
    - enrollment_token_info
    - guest_exclusion
    - guest_info
    - hold
    - hold_info
    - image_info
    - investigation
    - investigation_info
    - notification
    - operation
    - operation_info
    - order
    - order_info
    - package_exception
    - package_exception_info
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
