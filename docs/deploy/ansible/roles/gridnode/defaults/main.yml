# False on a compute node, which gets only the job accounts.
gridnode_daemon: true
# True on a login node, which gets the program and the service that restarts the users' agents.
gridnode_login_node: false

# A DEB or RPM file on the control node. Without one, gridnode_package comes from your repositories.
gridnode_package_file: ""
gridnode_package: gridnode

# The name of each job account, and the ID of the account and of its group: {gridjob1: 7001}.
gridnode_job_accounts: {}
# The value of staging.jobs, or "" if the site has none.
gridnode_jobs_directory: /shared/gridnode

# The templates of /etc/gridnode/gridnode.toml and of the files in /etc/gridnode/gridnode.d, which
# are named NAME.toml or NAME.toml.j2. Other fragments are deleted.
gridnode_config: gridnode.toml
gridnode_fragments: []
# Options of `gridnode config check`, such as --allow-unknown for users who have no local account.
gridnode_check_options: ""

# Set either the name of a new federation, or a member's token. The token is read only until the
# site has joined. gridnode_via is the URL for `gridnode join --via`.
gridnode_found: ""
gridnode_token: ""
gridnode_via: ""

# The file on the control node to which the root key is moved. With "", the key stays on the host.
gridnode_root_key_file: ""

# Drop-ins from /opt/gridnode/docs/deploy/systemd, and further ReadWritePaths for batch.conf. The
# role overwrites or deletes drop-ins with the package's names, and leaves all others unchanged.
gridnode_drop_ins: [batch.conf, setuid.conf]
gridnode_writable_paths: []

# On Slurm, true sets up overflow with this host as the proxy machine, false removes it, and null
# leaves it unchanged. The options are those of `gridnode overflow setup`, such as `--test-user ada`.
gridnode_overflow: null
gridnode_overflow_options: ""
