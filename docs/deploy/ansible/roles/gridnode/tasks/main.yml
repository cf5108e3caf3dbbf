- name: Create the job accounts
  ansible.builtin.import_tasks: accounts.yml

- name: Install the program
  ansible.builtin.include_tasks: package.yml
  when: gridnode_daemon | bool or gridnode_login_node | bool

- name: Restart the users' agents
  ansible.builtin.systemd:
    name: gridnode-agents
    enabled: true
    state: started
  when: gridnode_login_node | bool and (gridnode_program.stat.exists or not ansible_check_mode)

# In check mode on a new host, neither the program nor its account exists.
- name: Set up the daemon
  ansible.builtin.include_tasks: "{{ gridnode_step }}"
  loop: [config.yml, site.yml, service.yml, root-key.yml]
  loop_control:
    loop_var: gridnode_step
  when: gridnode_daemon | bool and (gridnode_program.stat.exists or not ansible_check_mode)

- name: Manage overflow
  ansible.builtin.import_tasks: overflow.yml
  when: gridnode_daemon | bool and gridnode_overflow is not none
  tags: gridnode_overflow
