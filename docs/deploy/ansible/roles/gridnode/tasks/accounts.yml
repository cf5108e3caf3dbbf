- name: Look up the job accounts
  ansible.builtin.command:
    argv: "{{ ['getent', 'passwd'] + gridnode_job_accounts | list }}"
  register: gridnode_passwd
  when: gridnode_job_accounts | length > 0
  check_mode: false
  changed_when: false
  failed_when: gridnode_passwd.rc not in [0, 2]

# With another ID, an account would lose the files of its running jobs.
- name: Refuse to change the ID of an account
  ansible.builtin.fail:
    msg: >-
      {{ item[0] }} has UID {{ item[2] }} and GID {{ item[3] }}, but gridnode_job_accounts
      specifies {{ gridnode_job_accounts[item[0]] }}. Correct the variable or the account.
  loop: "{{ gridnode_passwd.stdout_lines | default([]) | map('split', ':') | list }}"
  loop_control:
    label: "{{ item[0] }}"
  when: item[2:4] | unique != [gridnode_job_accounts[item[0]] | string]

# PBS starts a job only if its home directory exists.
- name: Create the home directory of the job accounts
  ansible.builtin.file:
    path: /var/empty
    state: directory
    mode: a+x
  when: gridnode_job_accounts | length > 0

# Existing accounts, such as those in LDAP, are not modified.
- name: Create the missing accounts
  vars:
    gridnode_existing: "{{ gridnode_passwd.stdout_lines | default([]) | map('split', ':') | map('first') | list }}"
    gridnode_missing: "{{ gridnode_job_accounts | reject('in', gridnode_existing) | list }}"
  block:
    - name: Create the groups of the job accounts
      ansible.builtin.group:
        name: "{{ item }}"
        gid: "{{ gridnode_job_accounts[item] }}"
      loop: "{{ gridnode_missing }}"

    - name: Create the job accounts
      ansible.builtin.user:
        name: "{{ item }}"
        uid: "{{ gridnode_job_accounts[item] }}"
        group: "{{ item }}"
        home: /var/empty
        create_home: false
      loop: "{{ gridnode_missing }}"
