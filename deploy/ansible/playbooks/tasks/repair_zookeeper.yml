# Empty members must never be a majority beside one that has the data: they would elect each other.
- name: Stop the empty ZooKeeper members
  minidynamo.cluster.step:
    machine: "{{ md_machine }}"
    name: stop_zookeeper
  when: inventory_hostname in md_plan.empty_members

- name: Start the ZooKeeper members that the first election needs
  minidynamo.cluster.step:
    machine: "{{ md_machine }}"
    name: offer_vote
  when: inventory_hostname in md_plan.first_voters

- name: Wait until they all have the data
  minidynamo.cluster.step:
    machine: "{{ md_machine }}"
    name: await_zookeeper
  when: inventory_hostname in md_plan.first_voters

# Unlike with `throttle`, a failure keeps the next member from starting.
- name: Add the other members, one at a time
  ansible.builtin.include_tasks: tasks/join_zookeeper.yml
  loop: "{{ md_plan.empty_members | reject('in', md_plan.first_voters) | list }}"
