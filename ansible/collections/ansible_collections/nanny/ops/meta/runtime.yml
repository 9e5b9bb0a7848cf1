---
requires_ansible: ">=2.19.0"
action_groups:
  nanny:
    - agent
    - agent_info
    - enrollment_token
    - enrollment_token_info
    - investigation
    - investigation_info
    - operation
    - operation_info
    - package_exception
    - package_exception_info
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
