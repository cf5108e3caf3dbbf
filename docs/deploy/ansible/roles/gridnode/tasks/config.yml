- name: Check the names of the fragments
  ansible.builtin.assert:
    that: gridnode_fragment_names | select('match', '[^.].*[.]toml$') | unique | list == gridnode_fragment_names
    fail_msg: gridnode_fragments must have different names of the form NAME.toml or NAME.toml.j2.
    quiet: true

- name: Query the service
  ansible.builtin.command: systemctl is-active gridnode
  register: gridnode_active
  check_mode: false
  changed_when: false
  failed_when: false

- name: Deploy the configuration
  block:
    # The files are validated together before any is installed, because one may depend on another.
    - name: Validate the configuration
      check_mode: false
      diff: false
      block:
        - name: Create a temporary directory
          ansible.builtin.tempfile:
            state: directory
          register: gridnode_trial
          changed_when: false

        - name: Save the current files
          ansible.builtin.shell:
            cmd: cp -aT /etc/gridnode/ previous && mkdir -m 700 gridnode.d
            chdir: "{{ gridnode_trial.path }}"
          changed_when: false

        - name: Render the fragments
          ansible.builtin.template:
            src: "{{ item[0] }}"
            dest: "{{ gridnode_trial.path }}/gridnode.d/{{ item[1] }}"
            mode: "0600"
          loop: "{{ gridnode_fragments | zip(gridnode_fragment_names) | list }}"
          changed_when: false

        - name: Validate the main file with the fragments
          ansible.builtin.template:
            src: "{{ gridnode_config }}"
            dest: "{{ gridnode_trial.path }}/gridnode.toml"
            mode: "0600"
            validate: /usr/bin/gridnode config check {{ gridnode_check_options }} %s --as {{ gridnode_trial.path | quote }}/gridnode.toml
          changed_when: false

    - name: Install the configuration
      block:
        - name: Install the main file
          ansible.builtin.template:
            src: "{{ gridnode_config }}"
            dest: /etc/gridnode/gridnode.toml
            owner: root
            group: gridnode
            mode: "0640"
          notify: Reload gridnode

        - name: Install the fragments
          ansible.builtin.template:
            src: "{{ item[0] }}"
            dest: /etc/gridnode/gridnode.d/{{ item[1] }}
            owner: root
            group: gridnode
            mode: "0640"
          loop: "{{ gridnode_fragments | zip(gridnode_fragment_names) | list }}"
          notify: Reload gridnode

        - name: Find other fragments
          ansible.builtin.find:
            paths: /etc/gridnode/gridnode.d
            file_type: any
            patterns: "*.toml"
            excludes: "{{ gridnode_fragment_names }}"
          register: gridnode_other_fragments

        - name: Delete other fragments
          ansible.builtin.file:
            path: "{{ item }}"
            state: absent
          loop: "{{ gridnode_other_fragments.files | map(attribute='path') | list }}"
          notify: Reload gridnode

        # A new site name, for example, is an error only here.
        - name: Check the configuration against the site
          ansible.builtin.command: /usr/bin/gridnode config check {{ gridnode_check_options }} /etc/gridnode/gridnode.toml
          changed_when: false
      rescue:
        - name: Restore the previous files
          ansible.builtin.shell:
            cmd: rm -f gridnode.toml gridnode.d/*.toml && cp -a {{ gridnode_trial.path | quote }}/previous/. .
            chdir: /etc/gridnode

        - name: Stop after the error
          ansible.builtin.fail:
            msg: The configuration was not changed; see the error above.
  always:
    - name: Delete the temporary directory
      ansible.builtin.file:
        path: "{{ gridnode_trial.path }}"
        state: absent
      when: gridnode_trial.path is defined
      changed_when: false
      check_mode: false
      diff: false
