gridnode_fragment_names: "{{ gridnode_fragments | map('basename') | map('regex_replace', '[.]j2$', '') | list }}"
gridnode_drop_in_directory: /etc/systemd/system/gridnode.service.d
