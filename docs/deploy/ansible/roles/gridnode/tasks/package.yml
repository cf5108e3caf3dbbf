- name: Install the package from a repository
  ansible.builtin.package:
    name: "{{ gridnode_package }}"
  when: not gridnode_package_file

- name: Install the package from a file
  when: gridnode_package_file | length > 0
  vars:
    gridnode_format: "{{ 'deb' if ansible_facts.pkg_mgr == 'apt' else 'rpm' }}"
    gridnode_is_copied: "{{ not (ansible_check_mode and gridnode_copy is changed) }}"
  block:
    - name: Copy the package
      ansible.builtin.copy:
        src: "{{ gridnode_package_file }}"
        dest: /var/cache/gridnode.{{ gridnode_format }}
        mode: "0644"
      register: gridnode_copy

    - name: Install the DEB
      ansible.builtin.apt:
        deb: /var/cache/gridnode.deb
      when: gridnode_format == 'deb' and gridnode_is_copied | bool

    - name: Install the RPM
      ansible.builtin.dnf:
        name: /var/cache/gridnode.rpm
        # The file that `npm run packages` builds is not signed.
        disable_gpg_check: true
      when: gridnode_format == 'rpm' and gridnode_is_copied | bool

- name: Look for the program
  ansible.builtin.stat:
    path: /usr/bin/gridnode
  register: gridnode_program
