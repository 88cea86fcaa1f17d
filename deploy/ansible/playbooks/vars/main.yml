# The inventory's variables begin with minidynamo_, and the collection's own with md_.
ansible_pipelining: true
ansible_python_interpreter: /usr/bin/python3

md_ssh_host: "{{ hostvars[inventory_hostname].ansible_host | default(inventory_hostname) }}"
md_address: "{{ minidynamo_address | default(inventory_hostname | minidynamo.cluster.default_address(md_ssh_host)) }}"
md_role: "{{ 'dev' if groups.minidynamo_servers | length == 1 else 'server' }}"
md_given: "{{ minidynamo_settings[md_role] | default({}) }}"
md_store: "{{ minidynamo_environment.MINIDYNAMO_BACKUP_STORE | default('')
  or minidynamo_settings.backup.store | default('') }}"

# What each module must know about its machine.
md_machine:
  run: "{{ md_run }}"
  address: "{{ md_address }}"
  role: "{{ md_role }}"
  zookeeper_id: "{{ minidynamo_zookeeper_id | default(0) }}"
  zookeeper_dir: "{{ minidynamo_zookeeper_dir | default('/var/lib/minidynamo-zookeeper') }}"
  data_dir: "{{ md_given.data_dir | default('/var/lib/minidynamo') }}"
  data_mount: "{{ md_given.data_mount | default('') }}"
  backup_dir: "{{ md_store[7:] if md_store.startswith('file://') else '' }}"
  routers: "{{ md_plan.routers[inventory_hostname] | default([md_address]) }}"
  timeout: "{{ minidynamo_timeout | default(600) }}"

# minidynamo.toml has these, and the inventory's settings.
md_settings:
  server:
    server:
      address: "{{ md_address }}"
      zone: "{{ minidynamo_zone | default('') }}"
      zookeeper: "{{ md_plan.zookeeper }}"
      data_dir: /var/lib/minidynamo
    security: &security
      certs: /etc/minidynamo
      audit_log: /var/log/minidynamo/audit.log
  dev:
    dev:
      nodes: 1
      listen: "{{ md_address }}:7400"
      data_dir: /var/lib/minidynamo
    dynamodb:
      listen: "{{ md_address }}:8000"
    security: *security

# It has this too, if the folder has that file and the server has a backup store.
md_encryption:
  backup:
    keys: /etc/minidynamo/backup.keys
