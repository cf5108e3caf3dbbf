- name: Set up overflow
  when: gridnode_overflow | bool
  block:
    - name: Install the compiler for the hook
      ansible.builtin.package:
        name: [gcc, "{{ 'libc6-dev' if ansible_facts.pkg_mgr == 'apt' else 'glibc-devel' }}"]

    - name: Install the hook and the overflow service
      ansible.builtin.command: /usr/bin/gridnode overflow setup --json {{ gridnode_overflow_options }}
      register: gridnode_overflow_setup
      when: not ansible_check_mode
      changed_when: gridnode_overflow_setup.rc == 0 and (gridnode_overflow_setup.stdout | from_json).changed

- name: Report the setup of overflow
  when: gridnode_overflow | bool and not ansible_check_mode
  vars:
    gridnode_report: "{{ gridnode_overflow_setup.stdout | from_json }}"
  block:
    - name: Provide the lines for slurm.conf to later roles
      ansible.builtin.set_fact:
        gridnode_overflow_lines: "{{ gridnode_report.lines }}"

    - name: Show the lines that slurm.conf lacks
      ansible.builtin.debug:
        msg: "{{ ['Add to slurm.conf in place of earlier lines, then restart slurmctld and every slurmd:'] + gridnode_report.lines }}"
      when: not gridnode_report.configured

    - name: Show why no job leaves yet
      ansible.builtin.debug:
        msg: "Self-test {{ gridnode_report.selfTest.state }}: {{ gridnode_report.selfTest.detail }}"
      when: gridnode_report.configured and gridnode_report.selfTest.state | default('passed') != 'passed'

    - name: Show the warnings about overflow
      ansible.builtin.debug:
        msg: "{{ gridnode_report.warnings }}"
      when: gridnode_report.warnings | length > 0

- name: Remove overflow
  when: not gridnode_overflow | bool
  block:
    # The command fails while forwarded jobs run.
    - name: Remove the partitions, the hook and the overflow service
      ansible.builtin.command:
        cmd: /usr/bin/gridnode overflow remove
        removes: /etc/gridnode-overflow/settings.json*
      register: gridnode_overflow_removal

    - name: Provide an empty list of lines to later roles
      ansible.builtin.set_fact:
        gridnode_overflow_lines: []

    - name: Show the remaining steps
      ansible.builtin.debug:
        msg: "{{ gridnode_overflow_removal.stdout_lines }}"
      when: gridnode_overflow_removal is changed and not ansible_check_mode
