//! Each loss of `docs/operating/disaster-recovery.md` meets a second fault. The items are then right,
//! or a command says what is missing.
//!
//! The table names the case for each pair. It is a file in `pairs/cases`, which [`script`] plays on real
//! processes. *Ansible* stands for `three_machines/pairs.py`, which `scripts/soak` runs.
//!
//! | loss | a survivor is behind | the file of keys is old | a client has created a table | a step is interrupted and repeated |
//! |---|---|---|---|---|
//! | one machine | `one_machine` | `one_machine` | `one_machine` | `one_machine`, Ansible |
//! | two machines | `two_machines_behind` | `two_machines_old_keys` | `two_machines_behind` | `two_machines_level`, `two_machines_behind`, Ansible |
//! | all machines | `all_machines_return` | `all_machines` | `all_machines` | `all_machines`, Ansible |
//! | ZooKeeper's data | `all_members` | `all_members` | `all_members` | `all_members`, Ansible |
//! | that of some members | `some_members` | `some_members` | `some_members` | `some_members` |
//! | the backup keys | `backup_keys`, Ansible | `backup_keys`, Ansible | `backup_keys` | `backup_keys`, Ansible |
//! | the folder `certs` | Ansible | Ansible | Ansible | Ansible |
//!
//! The loss of all machines has no survivor, so a machine that was believed lost returns instead.
//! Only the collection uses the folder `certs`, so plain processes would not notice its loss.
//! In `two_machines_no_store`, the backup store can't be read during the recovery.

mod items;
mod script;
mod site;

use script::play;

#[tokio::test(flavor = "multi_thread")]
async fn one_lost_machine_costs_nothing_beside_one_that_is_behind() {
    play("one_machine").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_interrupted_recovery_from_a_level_survivor_keeps_all_items() {
    play("two_machines_level").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_recovery_from_an_old_survivor_stops_and_the_store_keeps_the_rest() {
    play("two_machines_behind").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_recovery_with_old_keys_warns_and_the_store_keeps_the_rest() {
    play("two_machines_old_keys").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_recovery_without_the_store_warns_and_the_store_keeps_the_rest() {
    play("two_machines_no_store").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_of_everything_names_what_old_keys_and_a_client_s_table_keep_from_it() {
    play("all_machines").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_old_machine_that_returns_does_not_replace_the_backups() {
    play("all_machines_return").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn zookeeper_starts_empty_twice_beside_an_old_node_and_old_keys() {
    play("all_members").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn zookeeper_s_data_comes_from_a_member_that_is_behind() {
    play("some_members").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lost_key_is_replaced_and_its_times_restore_once_it_is_found() {
    play("backup_keys").await;
}
