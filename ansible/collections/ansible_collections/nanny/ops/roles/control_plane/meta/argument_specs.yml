---
argument_specs:
  main:
    short_description: Install, configure, upgrade or remove the control plane of nanny-ops
    version_added: 0.1.0
    author:
      - The authors of nanny-ops
    description:
      - Installs and starts a control plane. Programs come from a file on the controller, so that the machine needs no
        internet access and its own Python is not changed; only the optional PostgreSQL comes from Debian. Sets up the
        certificate, the first account and backups, and waits until the service is ready.
      - Sets the facts that agents need for the rest of the play, C(control_plane_address),
        C(control_plane_ca_certificate) and, for a self-signed certificate, C(control_plane_pin_sha256).
      - Tested on Debian 12 and 13. Other systems with systemd and Python 3.11 to 3.13 use the same tasks, untested;
        O(control_plane_database=postgresql) needs apt.
    options:
      control_plane_state:
        description:
          - V(present) installs the version of the given file. A backup is made before the version changes; the new
            version migrates the database when it starts, and the migration is not reverted.
          - V(absent) removes programs and units, and keeps settings, database, certificate and backups.
          - V(purged) removes everything, including backups and the database in a local PostgreSQL.
        type: str
        choices: [present, absent, purged]
        default: present
      control_plane_wheelhouse:
        description:
          - File C(nanny-ops-VERSION.tar) on the controller, built by C(./run wheelhouse). The version is read from its
            name. Required for O(control_plane_state=present).
        type: path
        default: ""
      control_plane_host:
        description: Address to listen on; by default all, and with O(control_plane_tls=none) only 127.0.0.1.
        type: str
      control_plane_port:
        description: Port to listen on, above 1023.
        type: int
        default: 8443
      control_plane_names:
        description:
          - Host names and addresses by which users and agents reach it, for O(control_plane_tls=own). Defaults to the
            address that Ansible uses and the name in the inventory.
        type: list
        elements: str
      control_plane_url:
        description: URL that users and agents use. Defaults to the first of O(control_plane_names) and the port.
        type: str
      control_plane_settings:
        description:
          - Further settings for C(control.toml), described in C(docs/settings.md). Unknown ones are refused.
          - On a new control plane, C(advisory_feeds) defaults to V(on), C(image_checks) to C(advisory_feeds), and
            C(application_checks) to C(image_checks). An existing control plane keeps its values of these three.
        type: dict
        default: {}
        options:
          trusted_proxies:
            description: "Addresses or networks of reverse proxies on other machines, separated by commas."
            type: str
          rate_limits:
            description: "Enable request limits; off is for benchmarks."
            type: str
            choices: ["on", "off"]
          log_format:
            description: "Format of the log on stderr."
            type: str
            choices: [console, json]
          log_level:
            description: "Minimum severity to log."
            type: str
            choices: [debug, info, warning, error]
          result_cap_bytes:
            description: "Maximum size of uploaded results in bytes; larger uploads get status 413."
            type: int
          metrics_retention_hours:
            description: "Hours to keep raw metrics."
            type: int
          event_retention_hours:
            description: "Hours to keep events for replay."
            type: int
          output_retention_days:
            description: "Days to keep the output of scripts after a task has ended; 0 keeps it forever."
            type: int
          operation_retention_days:
            description: "Days to keep ended tasks, except their audit entries; 0 keeps them forever."
            type: int
          survey_hours:
            description: >-
              Hours between the dry runs that find pending updates; 0 disables them and regression checks.
            type: int
          application_checks:
            description: >-
              Ask GitHub and Codeberg every six hours for new releases of applications from community-scripts.
            type: str
            choices: ["on", "off"]
          cve_exploited_days:
            description: >-
              Days from the fix of an exploited CVE until it is overdue; 0 sets no deadline.
            type: int
          cve_critical_days:
            description: >-
              Days from the fix of a critical CVE until it is overdue; 0 sets no deadline.
            type: int
          cve_high_days:
            description: >-
              Days from the fix of a CVE of high severity until it is overdue; 0 sets no deadline.
            type: int
          cve_medium_days:
            description: >-
              Days from the fix of a CVE of medium severity until it is overdue; 0 sets no deadline.
            type: int
          cve_low_days:
            description: >-
              Days from the fix of a CVE of low severity until it is overdue; 0 sets no deadline.
            type: int
          cve_unrated_days:
            description: >-
              Days from the fix of an unrated CVE until it is overdue; 0 sets no deadline.
            type: int
          advisory_feeds:
            description: >-
              Download security advisories from their publishers every six hours, to find known CVEs.
            type: str
            choices: ["on", "off"]
          image_checks:
            description: >-
              Ask registries every six hours whether the container images of guests have updates.
            type: str
            choices: ["on", "off"]
          image_registries:
            description: >-
              URLs of registries at private addresses that the control plane may ask, separated by commas.
            type: str
          advisory_mirror:
            description: >-
              URL of a directory with the files of a bundle of advisories, fetched instead of the publishers.
            type: str
          advisory_proxy:
            description: >-
              URL of an HTTP proxy without a password, through which the publishers' advisories are fetched.
            type: str
          patch_node_limit:
            description: "Maximum number of patches at the same time on a node and its guests."
            type: int
          patch_storage_limit:
            description: "Maximum number of patches with a snapshot or backup at the same time on one storage."
            type: int
          patch_cluster_limit:
            description: "Maximum number of patches at the same time in a cluster."
            type: int
          snapshot_keep:
            description: "Snapshots per guest that 'snapshot prune' keeps; if you set it, patches too keep no more."
            type: int
          snapshot_max_age_hours:
            description: "Default age in hours at which these snapshots are removed."
            type: int
          snapshot_prune:
            description: "Remove expired snapshots automatically; off leaves them until a user removes them."
            type: str
            choices: ["on", "off"]
          patch_rest_failures:
            description: "Technical failures in a row after which a node is paused: the tasks of rollouts wait there."
            type: int
          patch_rest_seconds:
            description: "Seconds that a node is paused before one of its tasks is tried."
            type: int
          backup_keep:
            description: "Number of backups to keep; the oldest are deleted."
            type: int
          playbook_dir:
            description: "Directory of your own playbooks; NAME.meta.yml beside NAME.yml allows one to be run."
            type: path
          playbook_ssh_key_file:
            description: "File with the SSH key for playbooks of the team default."
            type: path
          playbook_vault_password_file:
            description: "File with the Ansible Vault password for playbooks."
            type: path
          playbook_known_hosts_file:
            description: >-
              File with known SSH host keys for playbooks; default: known_hosts of the control plane's
              user.
            type: path
          playbook_remote_user:
            description: "Default SSH user of playbooks."
            type: str
          playbook_parallel:
            description: "Maximum number of playbook runs at the same time; others wait."
            type: int
          playbook_forks:
            description: "Maximum number of hosts that a run works on at the same time (Ansible's forks)."
            type: int
          playbook_timeout_seconds:
            description: "Default time limit of a playbook run in seconds."
            type: int
          playbook_memory_mb:
            description: "Limit of address space in MiB for each process of a run."
            type: int
          playbook_check_hours:
            description: "Hours for which a check of a playbook allows a run that makes changes."
            type: int
          playbook_keep_days:
            description: "Days to keep ended playbook runs."
            type: int
          playbook_url:
            description: "URL by which playbooks reach this control plane; if empty, public_url."
            type: str
          playbook_ca_file:
            description: "File with the CA certificates in PEM that playbooks trust for this URL."
            type: path
          play_report_days:
            description: "Days to keep play reports, at most 10,000 for each team; 0 keeps them without a time limit."
            type: int
          playbook_keep_runs:
            description: "Maximum number of ended playbook runs to keep."
            type: int
          package_dir:
            description: "Directory of the agent's Debian packages, for the join command."
            type: path
          rule_dir:
            description: "Directory of your own rules for investigations."
            type: path
          investigation_timeout_seconds:
            description: "Default time limit of an investigation in seconds."
            type: int
          investigation_max_steps:
            description: "Maximum number of steps of an investigation."
            type: int
          investigation_max_bytes:
            description: "Maximum size of the command output of an investigation in bytes."
            type: int
          investigation_max_tokens:
            description: "Maximum number of tokens of an investigation."
            type: int
          investigation_after_patch:
            description: >-
              Investigate a target that a patch has broken, and let a model explain a rollback; local asks only local
              models, on also sends logs to hosted ones.
            type: str
          investigation_schedule_hours:
            description: "Hours between scheduled investigations of a host or guest; 0 disables them."
            type: int
          investigation_schedule_tag:
            description: "Tag of the hosts and guests that the schedule applies to."
            type: str
          llm_provider:
            description: "API of the model that continues an investigation after the rules; rules uses no model."
            type: str
          llm_base_url:
            description: "URL of that API; if empty, the vendor's own."
            type: str
          llm_model:
            description: "Name of the model; for scripted, the file with its answers."
            type: str
          llm_answer_tokens:
            description: "Tokens that the model may write in one answer, including its reasoning."
            type: int
          llm_request_fields:
            description: "Further fields of each request to the model, as a table or JSON text; null removes one."
            type: str
          llm_fallbacks:
            description: "Models to try next, as tables or JSON text with provider, model, base_url and api_key_file."
            type: str
          llm_on_failure:
            description: "If no model answers, complete with the partial result of the rules, or fail."
            type: str
          rate_limit_requests:
            description: "Requests per minute and user to the chat and operator APIs."
            type: int
          max_message_length:
            description: "Maximum number of characters of a message."
            type: int
          max_thread_messages:
            description: "Maximum number of messages in a thread."
            type: int
          answer_timeout_seconds:
            description: "Seconds that a request waits for the assistant's answer; the run continues."
            type: int
          max_websockets_per_user:
            description: "Open WebSockets of a user; one more closes the oldest."
            type: int
          environment:
            description: "With development, local clients can sign in without a password."
            type: str
          anonymous_chat:
            description: "Let local clients use the chat API without a token, as a viewer; only on loopback."
            type: bool
          authorized_javascript_origins:
            description: "Origins of other sites whose pages may call the API, separated by commas."
            type: str
          second_factor:
            description: "With required, whoever signs in with a password must set up an authenticator app."
            type: str
            choices: ["optional", "required"]
          oidc_issuer:
            description: "Issuer URL of the OpenID Connect provider."
            type: str
          oidc_client_id:
            description: "Client ID at that provider; if empty, single sign-on is off."
            type: str
          oidc_ca_file:
            description: "File with the CA certificates in PEM for that provider; default: those of the system."
            type: path
          oidc_trust_email:
            description: "Accept e-mail addresses that the provider does not mark as verified."
            type: bool
          oidc_signup_domains:
            description: "E-mail domains, separated by commas, whose users become viewers at their first sign-in."
            type: str
          llm_timeout_seconds:
            description: "Time limit of one request to a model in seconds."
            type: int
          llm_chat_wait_seconds:
            description: "Seconds that a finished answer in chat waits for each addition by a model."
            type: int
          llm_daily_tokens:
            description: "Tokens that all investigations may use in a day (UTC); 0 means no limit."
            type: int
          llm_redact:
            description: "Further names that a model must not see, separated by commas; off hides only secrets."
            type: str
          llm_context_tokens:
            description: "Tokens of a request to the model with its answer; outputs are shortened to fit."
            type: int
      control_plane_tls:
        description:
          - V(own) creates a CA on the machine, whose key never leaves it, and a certificate for O(control_plane_names),
            which a timer renews a month before it expires. Agents trust the CA, so a renewal does not affect them.
          - V(given) uses O(control_plane_tls_certificate) and O(control_plane_tls_key).
          - V(none) listens on loopback for a reverse proxy on the same machine, which terminates TLS. An example for
            nginx is in C(packaging/control/nginx.conf).
        type: str
        choices: [own, given, none]
        default: own
      control_plane_tls_certificate:
        description: File on the controller with the certificate and its intermediate certificates, in PEM.
        type: path
        default: ""
      control_plane_tls_key:
        description: File on the controller with the private key in PEM; it may be encrypted with Ansible Vault.
        type: path
        default: ""
      control_plane_tls_authority:
        description: File on the controller with the CA of that certificate, if agents do not already trust it.
        type: path
        default: ""
      control_plane_ca_file:
        description:
          - File on the controller to write the CA certificate to, for the modules and inventories of this collection.
            It is not secret. If empty, no file is written.
        type: path
        default: ""
      control_plane_database:
        description:
          - V(sqlite) needs no server and handles a few thousand agents.
          - V(postgresql) installs PostgreSQL from Debian on the machine, with a role and a database that the service
            reaches through the local socket, without a password.
          - V(url) uses an existing database, set by O(control_plane_database_url_file).
          - Data is not migrated between databases.
        type: str
        choices: [sqlite, postgresql, url]
        default: sqlite
      control_plane_database_url_file:
        description:
          - File on the controller with the URL, such as V(postgresql://user:password@host/database); it may be
            encrypted with Ansible Vault. On the machine it becomes a credential that only root can read.
          - Backups need C(pg_dump) of the server's version on the machine.
        type: path
        default: ""
      control_plane_admin_email:
        description: E-mail address of the first account, an admin of the installation. If empty, no account is created.
        type: str
        default: ""
      control_plane_admin_password:
        description:
          - Its password, used only if the account does not exist. Defaults to E(NANNY_OPS_ADMIN_PASSWORD).
          - If unset, one is generated and stored on the machine in C(/etc/nanny-ops/first-password), readable only by
            root.
        type: str
      control_plane_backup:
        description: Whether a timer writes backups to C(backup_dir). A backup is always made before an upgrade.
        type: bool
        default: true
      control_plane_backup_time:
        description: The backup schedule, as C(OnCalendar) of systemd.
        type: str
        default: "*-*-* 02:30:00"
      control_plane_healthy_seconds:
        description: Seconds to wait until the service is ready; 0 does not wait.
        type: int
        default: 90
  token:
    short_description: Create a token with which the rest of a play enrolls agents
    version_added: 0.1.0
    author:
      - The authors of nanny-ops
    description:
      - Creates a token directly in the machine's database and sets the fact C(control_plane_token), with C(token) and
        C(id), for this run. It is not written to any file.
      - If hosts are given, the token is created only if one of them is not enrolled yet.
    options:
      control_plane_admin_email:
        description: E-mail address of the account that it acts for.
        type: str
        required: true
      control_plane_token_name:
        description: The name of the token.
        type: str
        default: rollout
      control_plane_token_minutes:
        description: The lifetime of the token in minutes.
        type: int
        default: 60
      control_plane_token_scopes:
        description: The scopes of the token.
        type: list
        elements: str
        choices: [read, patch, enrol, admin, investigate]
        default: [read, enrol, admin]
      control_plane_token_hosts:
        description: Inventory hosts to enroll with the token.
        type: list
        elements: str
        default: []
      control_plane_token_is_change:
        description: Whether the token's creation, and its end by C(token_end), are reported as changes.
        type: bool
        default: true
        version_added: 0.7.0
  token_file:
    short_description: Keep a token for the playbooks in a file on the controller
    version_added: 0.9.0
    author:
      - The authors of nanny-ops
    description:
      - Writes the URL, the path of the CA and a token with the scopes V(read) and V(patch) to a file with mode 0600.
      - The token lasts 366 days. It is replaced if it is missing, is refused, or expires within 30 days.
      - Run it after the entry points C(main) and C(token). The temporary token of C(token) revokes the replaced token.
    options:
      control_plane_admin_email:
        description: E-mail address of the account that the token acts for.
        type: str
        required: true
      control_plane_token_file:
        description: The file on the controller.
        type: path
        required: true
      control_plane_ca_file:
        description: File on the controller with the CA certificates for the control plane.
        type: path
        default: ""
  token_end:
    short_description: Revoke the token that this run has created
    version_added: 0.1.0
    author:
      - The authors of nanny-ops
    description:
      - Does nothing if the entry point C(token) has not created one.
    options:
      control_plane_ca_file:
        description: File on the controller with the CA certificates for the control plane.
        type: path
        default: ""
