- name: Let the daemon use the job accounts
  when: gridnode_job_accounts | length > 0
  block:
    - name: Add the daemon to the groups of the job accounts
      ansible.builtin.user:
        name: gridnode
        groups: "{{ gridnode_job_accounts | list }}"
        append: true
      # In check mode, new groups do not exist yet.
      when: not ansible_check_mode or gridnode_passwd.rc == 0
      notify: Restart gridnode

    - name: Install the sudo rule
      ansible.builtin.copy:
        dest: /etc/sudoers.d/gridnode
        content: |
          Runas_Alias GRIDNODE_JOBS = {{ gridnode_job_accounts | join(', ') }}
          Defaults>GRIDNODE_JOBS !requiretty, !use_pty, !pam_session
          gridnode ALL = (GRIDNODE_JOBS) NOPASSWD:SETENV: /bin/sh
        owner: root
        group: root
        mode: "0440"
        validate: /usr/sbin/visudo -cf %s

# Unlike the file module, install does not give missing parent directories to the daemon.
- name: Create the directory for jobs
  ansible.builtin.command:
    cmd: install -d -o gridnode -g gridnode -m 711 {{ gridnode_jobs_directory | quote }}
    creates: "{{ gridnode_jobs_directory }}"
  when: gridnode_jobs_directory | length > 0

- name: Create the directory for backups
  ansible.builtin.command:
    cmd: install -d -o gridnode -g gridnode -m 700 /backup/gridnode
    creates: /backup/gridnode

# After a disk failure, init would create another site with the same name, and prevent a restore.
- name: Protect a site that has lost its data
  when: gridnode_root_key_file | length > 0
  block:
    - name: Look for the site's keys
      ansible.builtin.stat:
        path: /srv/gridnode/keys
      register: gridnode_keys

    - name: Refuse to create the site a second time
      ansible.builtin.fail:
        msg: >-
          {{ gridnode_root_key_file }} exists, but /srv/gridnode contains no site. Mount its disk or
          restore a backup, and repeat the play. For a new site, choose another gridnode_root_key_file.
      when: not gridnode_keys.stat.exists and gridnode_root_key_file | expanduser is exists

# init and join switch to the owner of the data directory.
- name: Create the site
  ansible.builtin.command: >-
    /usr/bin/gridnode init --json --config /etc/gridnode/gridnode.toml
    {{ '--found ' ~ gridnode_found | quote if gridnode_found else '' }}
  register: gridnode_init
  when: not ansible_check_mode
  changed_when: gridnode_init.rc == 0 and (gridnode_init.stdout | from_json).changed
  notify: Reload gridnode

- name: Show the notes on the new site
  ansible.builtin.debug:
    msg: "{{ (gridnode_init.stdout | from_json).notes }}"
  when: gridnode_init is changed

- name: Join the federation
  when: not ansible_check_mode and not (gridnode_init.stdout | from_json).get('federation')
  block:
    - name: Require a token
      ansible.builtin.assert:
        that: gridnode_token | length > 0
        fail_msg: The site is in no federation. Set gridnode_token to the output of 'gridnode admin invite' at a member.
        quiet: true

    - name: Redeem the token
      ansible.builtin.command:
        cmd: "/usr/bin/gridnode join {{ '--via ' ~ gridnode_via | quote if gridnode_via else '' }} -"
        stdin: "{{ gridnode_token }}"
      no_log: true
      register: gridnode_join
      changed_when: gridnode_join.rc == 0
      failed_when: false

    # no_log also hides the error message.
    - name: Report why the site could not join
      ansible.builtin.fail:
        msg: "{{ gridnode_join.stderr }}"
      when: gridnode_join.rc != 0
