# Example playbook. The inventory needs the groups "head", with one host, and "compute".
- name: Set up a gridnode site
  hosts: head:compute
  become: true
  # Apply the files that have changed even if a later task fails.
  force_handlers: true
  roles: [gridnode]
  vars:
    gridnode_daemon: "{{ 'head' in group_names }}"
    gridnode_package_file: gridnode.deb
    gridnode_config: gridnode.toml
    gridnode_fragments: [prices.toml]
    gridnode_token: "{{ lookup('ansible.builtin.file', 'token') }}"
    gridnode_root_key_file: ~/gridnode-root.key
    gridnode_job_accounts:
      gridjob1: 7001
      gridjob2: 7002
      gridjob3: 7003
      gridjob4: 7004
      gridjob5: 7005
      gridjob6: 7006
      gridjob7: 7007
      gridjob8: 7008
