- name: Look for the root key
  ansible.builtin.stat:
    path: /srv/gridnode/keys/root.key
  register: gridnode_root_key

- name: Report that the root key is still on the host
  ansible.builtin.debug:
    msg: Move /srv/gridnode/keys/root.key to offline storage, or set gridnode_root_key_file.
  when: gridnode_root_key.stat.exists and not gridnode_root_key_file

- name: Move the root key to the control node
  when: gridnode_root_key.stat.exists and gridnode_root_key_file | length > 0
  block:
    - name: Read the root key
      ansible.builtin.slurp:
        src: /srv/gridnode/keys/root.key
      register: gridnode_root_key_text
      no_log: true

    - name: Save the root key
      ansible.builtin.copy:
        content: "{{ gridnode_root_key_text.content | b64decode }}"
        dest: "{{ gridnode_root_key_file }}"
        mode: "0600"
        force: false
      delegate_to: localhost
      become: false
      diff: false
      no_log: true

    - name: Read the checksum of the saved key
      ansible.builtin.stat:
        path: "{{ gridnode_root_key_file }}"
      delegate_to: localhost
      become: false
      register: gridnode_saved_key

    - name: Verify the saved key
      ansible.builtin.assert:
        that: gridnode_saved_key.stat.checksum | default('') == gridnode_root_key.stat.checksum
        fail_msg: "{{ gridnode_root_key_file }} is not this site's key. Choose another gridnode_root_key_file."
        quiet: true
      when: not ansible_check_mode

    - name: Delete the root key from the host
      ansible.builtin.file:
        path: /srv/gridnode/keys/root.key
        state: absent
