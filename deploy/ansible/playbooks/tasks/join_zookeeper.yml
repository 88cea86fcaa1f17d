- name: Start an empty member, and wait until it has the data
  minidynamo.cluster.step:
    machine: "{{ md_machine }}"
    name: join_zookeeper
  when: inventory_hostname == item
