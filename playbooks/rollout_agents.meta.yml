---
argument_specs:
  Install or upgrade agents:
    short_description: Install agents or change their version, a few nodes at a time
    options:
      rollout_release:
        type: str
        description: ID of the release to install, as shown by "nanny-ops release list".
      rollout_release_before:
        type: str
        description: ID of the release to roll back to if the new agent does not report.
      rollout_package:
        type: str
        description: Instead, a Debian package of the agent in the site's directory "packages".
      rollout_package_before:
        type: str
        description: Debian package to roll back to.
      rollout_hosts:
        type: str
        description: Hosts and groups. Defaults to those with an agent and the new hosts of the run.
      rollout_batches:
        type: list
        elements: raw
        description: Sizes of successive batches, as numbers or percentages such as "10%".
        default: [1, "10%", "25%"]
      rollout_max_fail_percentage:
        type: int
        description: The rollout stops if more than this percentage of a batch fails.
        default: 0
      agent_url:
        type: str
        description: URL of the control plane as seen from the nodes. Defaults to the URL that playbooks use.
      agent_ca_certificate:
        type: str
        description: Certificates in PEM of a private CA that signs the control plane's certificate.
      agent_pin_sha256:
        type: str
        description: SHA-256 in hex of the control plane's certificate, if it is self-signed.
      agent_policy:
        type: dict
        description: The nodes' policy, with the keys in docs/permissions.md. Custom scripts need own_scripts.
      agent_settings:
        type: dict
        description: Further settings of the agent, by the keys in docs/settings.md.
      agent_enrolment:
        type: str
        choices: [token, device, none]
        description: How to enroll a node that has no identity.
        default: token
      agent_enrolment_tags:
        type: list
        elements: str
        description: Tags of nodes that enroll by token.
      agent_healthy_seconds:
        type: int
        description: Seconds to wait for an agent's first report.
        default: 60
nanny_ops:
  changes: true
  timeout_seconds: 14400
  token: [read, enrol]
  files: [rollout_package, rollout_package_before]
  required_one_of: [[rollout_release, rollout_package]]
