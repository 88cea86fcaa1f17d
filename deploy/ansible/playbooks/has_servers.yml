# Without this play, Ansible reports success for an inventory that it could not read.
- name: Check the inventory
  hosts: localhost
  gather_facts: false
  tasks:
    - name: Look for servers
      ansible.builtin.assert:
        that: groups.minidynamo_servers | default([]) | length > 0
        fail_msg: "the inventory has no hosts in the group minidynamo_servers: check the file that -i names"
        quiet: true
