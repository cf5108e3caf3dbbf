# A daemon that this run has started needs neither handler.

# The daemon reports the keys that a reload cannot apply.
- name: Reload gridnode
  ansible.builtin.command: /usr/bin/gridnode admin reload --json
  register: gridnode_reload
  when: gridnode_active.rc == 0 and not ansible_check_mode
  changed_when: gridnode_reload.rc == 0 and (gridnode_reload.stdout | from_json).restart | length > 0
  notify: Restart gridnode

- name: Restart gridnode
  ansible.builtin.systemd:
    name: gridnode
    state: restarted
    daemon_reload: true
  when: gridnode_active.rc == 0
