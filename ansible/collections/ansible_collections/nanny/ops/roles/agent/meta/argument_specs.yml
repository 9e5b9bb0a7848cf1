---
argument_specs:
  main:
    short_description: Install, configure, enroll, upgrade or remove the agent of nanny-ops
    version_added: 0.1.0
    author:
      - The authors of nanny-ops
    description:
      - Installs the requested version of the agent from a file on the controller, so that the node needs no internet
        access and its own Python is not changed. Writes settings and policy, enrolls the machine if it has no identity,
        and waits until the agent reports to the control plane.
      - Tested on Debian 12 and 13. Other systems with systemd and Python 3.11 to 3.13 use the same tasks with
        O(agent_wheelhouse), untested.
    options:
      agent_state:
        description:
          - V(present) installs, upgrades or downgrades to the version of the given file.
          - V(absent) removes programs and units, and keeps settings, identity and results.
          - V(purged) revokes the identity if O(agent_revoke) is true, and then removes everything.
        type: str
        choices: [present, absent, purged]
        default: present
      agent_package:
        description:
          - Debian package on the controller, built by C(./run package). The version is read from its name.
          - Either O(agent_package) or O(agent_wheelhouse) is required for O(agent_state=present).
        type: path
        default: ""
      agent_wheelhouse:
        description: File on the controller, built by C(./run wheelhouse). The version is read from its name.
        type: path
        default: ""
      agent_url:
        description:
          - URL of the control plane as seen from the node. Defaults to E(NANNY_URL).
          - Required for O(agent_state=present).
        type: str
      agent_ca_certificate:
        description: Certificates in PEM of a private CA that signs the control plane's certificate.
        type: str
        default: ""
      agent_pin_sha256:
        description: SHA-256 in hex of the control plane's certificate, if it is self-signed.
        type: str
        default: ""
      agent_settings:
        description: Further settings for C(agent.toml), by the keys in C(docs/settings.md). No secrets.
        type: dict
        default: {}
      agent_helper_settings:
        description: Settings for C(helper.toml) of the privileged helper; the file is not written if there are none.
        type: dict
        default: {}
      agent_policy:
        description:
          - The machine's policy, with the keys in C(docs/permissions.md).
          - If unset, the file is left unchanged; without a file, only read-only work is allowed. An empty dictionary
            allows all patches.
          - "Only the scripts that came with the agent run, unless C(own_scripts) has C(guests) or C(host). Without the
            key, the role withdraws custom scripts that were allowed on the machine."
          - "C(folders: [/opt/app]) lets investigations read the files of an application; it too needs agent 0.4.0."
          - "C(kernel_trials: false) forbids trial boots of new kernels; an agent before 0.9.0 does not start with it."
        type: dict
      agent_trusted_keys:
        description: Lines of C(trusted-keys), the keys that must sign scripts.
        type: list
        elements: str
        default: []
      agent_pve_token:
        description:
          - Read-only Proxmox VE token, in the form V(user@realm!name=secret).
          - Defaults to the token that the role P(nanny.ops.proxmox_access#role) created in the same play; without
            either, the node keeps its token.
        type: str
        default: ""
      agent_pve_job_token:
        description:
          - Proxmox VE token for jobs that protect guests with snapshots and backups.
          - Defaults to the token that the role P(nanny.ops.proxmox_access#role) created in the same play.
        type: str
        default: ""
      agent_enrolment:
        description:
          - V(token) requests a single-use token for this host from the control plane.
          - V(device) requests a device code on the machine and approves it with the operator's token.
          - V(none) skips enrollment; the agent is not started until it is enrolled.
        type: str
        choices: [token, device, none]
        default: token
      agent_enrolment_tags:
        description: Tags for the agent, with O(agent_enrolment=token).
        type: list
        elements: str
        default: []
      agent_enrolment_seconds:
        description: Lifetime of the enrollment token in seconds.
        type: int
        default: 600
      agent_operator_url:
        description: URL of the control plane as seen from the controller. Defaults to E(NANNY_OPS_URL), or else
          O(agent_url).
        type: str
      agent_operator_token:
        description: API token that may enroll and revoke agents. Defaults to E(NANNY_TOKEN).
        type: str
      agent_operator_ca_file:
        description: File with the CA certificates that the controller trusts. Defaults to E(NANNY_CA_FILE).
        type: str
      agent_revoke:
        description: Whether O(agent_state=purged) revokes the identity on the control plane.
        type: bool
        default: true
      agent_job_seconds:
        description: Seconds to wait for open runs, and then for running jobs, before a removal fails.
        type: int
        default: 600
      agent_healthy_seconds:
        description: Seconds to wait for the agent's first report; 0 does not wait.
        type: int
        default: 60
