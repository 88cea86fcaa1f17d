# Restarts the servers and ZooKeeper with the files that they have. With `-e reboot=true`, it reboots their machines.
- name: Check the inventory
  ansible.builtin.import_playbook: has_servers.yml

- name: Check all machines
  hosts: minidynamo_servers
  <<: &play
    strategy: ansible.builtin.linear
    gather_facts: false
    become: true
    any_errors_fatal: true
    vars_files: [vars/main.yml]
    vars: {md_apply: false}
  tasks:
    - name: Check
      ansible.builtin.import_tasks: tasks/check.yml

- name: Prepare the servers
  hosts: md_staying
  <<: *play
  tasks:
    - name: Check the settings of all servers, before the first one stops
      minidynamo.cluster.step:
        machine: "{{ md_machine }}"
        name: check_restart

    - name: Start stopped servers
      ansible.builtin.import_tasks: tasks/start.yml

- name: Restart one machine at a time
  hosts: md_staying
  <<: *play
  serial: 1
  tasks:
    - name: Restart, when the cluster allows it
      minidynamo.cluster.step:
        machine: "{{ md_machine }}"
        name: "{{ 'prepare_reboot' if reboot | default(false) | bool else 'restart' }}"
        allow_downtime: "{{ allow_downtime | default(false) | bool }}"

    - name: Reboot
      when: reboot | default(false) | bool
      block:
        - name: Reboot, unless a newer run has taken over
          ansible.builtin.reboot:
            reboot_command: >-
              /usr/bin/flock /var/lib/minidynamo-ansible/step.lock
              sh -c 'grep -qxF {{ md_run }} /var/lib/minidynamo-ansible/run && systemctl reboot'
            reboot_timeout: "{{ md_machine.timeout }}"

        - name: Wait until the server has caught up
          minidynamo.cluster.step:
            machine: "{{ md_machine }}"
            name: wait
