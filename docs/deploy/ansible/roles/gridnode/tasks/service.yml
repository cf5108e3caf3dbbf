- name: Read the drop-ins
  ansible.builtin.slurp:
    src: /opt/gridnode/docs/deploy/systemd/{{ item }}
  loop: "{{ gridnode_drop_ins }}"
  register: gridnode_shipped

- name: Install the drop-ins
  ansible.builtin.copy:
    dest: "{{ gridnode_drop_in_directory }}/{{ item.item }}"
    content: >-
      {{ item.content | b64decode
      | replace('/shared/gridnode', gridnode_jobs_directory or '/srv/gridnode')
      | replace('-/backup/gridnode', (['-/backup/gridnode'] + gridnode_writable_paths) | join(' ')) }}
    mode: "0644"
  loop: "{{ gridnode_shipped.results }}"
  loop_control:
    label: "{{ item.item }}"
  notify: Restart gridnode

- name: Find the package's other drop-ins
  ansible.builtin.find:
    paths: /opt/gridnode/docs/deploy/systemd
    patterns: "*.conf"
    excludes: "{{ gridnode_drop_ins }}"
  register: gridnode_other_drop_ins

- name: Uninstall the package's other drop-ins
  ansible.builtin.file:
    path: "{{ gridnode_drop_in_directory }}/{{ item }}"
    state: absent
  loop: "{{ gridnode_other_drop_ins.files | map(attribute='path') | map('basename') | list }}"
  notify: Restart gridnode

- name: Enable and start the service
  ansible.builtin.systemd:
    name: gridnode
    enabled: true
    state: started
    daemon_reload: "{{ gridnode_active.rc != 0 }}"
