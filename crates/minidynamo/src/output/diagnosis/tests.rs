use api::v1::{
    BackupEncryption, DamagedFile, FileChecks, NodeStatus, RouterStatus, ShardProblem, Space,
    Symptoms, TableBackups, TriggerStatus, WrongReplica, ZoneStatus, ZookeeperServer,
};
use serde_json::{Value, json};

use super::*;
use crate::commands::status::{Args, check};
use crate::output;

type Fault = fn(&mut StatusResponse);

/// For each kind, a fault that causes only this kind.
#[rustfmt::skip]
const CASES: &[(&str, Fault)] = &[
    ("shard_unavailable", |it| it.problems.push(ShardProblem::default())),
    ("damaged_table", |it| it.damaged_tables = 1),
    ("stuck_leader", |it| symptoms(it).stuck = true),
    ("stuck_leader", |it| symptoms(it).stalled_leader = true),
    ("undecidable_transaction", |it| it.undecidable_transactions.push("7".into())),
    ("process_too_old", |it| it.too_old_processes.push("a:7400".into())),
    ("zookeeper_refuses", |it| it.zookeeper_refusal = "a quota is full".into()),
    ("zookeeper_unavailable", |it| it.outdated = "no session".into()),
    ("no_sound_copy", |it| note(it, NoticeTopic::NoSoundCopy)),
    ("no_data_node", |it| it.nodes.clear()),
    ("zone_lost", |it| it.zones.push(ZoneStatus::default())),
    ("node_down", |it| it.nodes[0].live = false),
    ("node_down", |it| it.nodes[0].reachable = false),
    ("zookeeper_server_down", |it| it.zookeeper_servers[0].trouble = "silent".into()),
    ("cut_link", |it| note(it, NoticeTopic::CutLink)),
    ("few_inodes", |it| it.nodes[0].inodes.get_or_insert_default().scarce = true),
    ("erasure_overdue", |it| it.nodes[0].erasure.get_or_insert_default().overdue_millis = 1),
    ("disk_full", |it| symptoms(it).set_space(Space::NearlyFull)),
    ("disk_stalls", |it| symptoms(it).stalled = true),
    ("disk_stalls", |it| symptoms(it).stalls_repeatedly = true),
    ("node_trouble", |it| it.nodes[0].trouble = "its clock is wrong".into()),
    ("router_trouble", |it| it.routers[0].trouble = "a task has panicked".into()),
    ("damaged_file", |it| checks(it).findings.push(DamagedFile::default())),
    ("wrong_content", |it| checks(it).wrong_replicas.push(WrongReplica::default())),
    ("damaged_node_znode", |it| note(it, NoticeTopic::DamagedNode)),
    ("name_held", |it| it.held_names.push("orders".into())),
    ("replica_quarantined", |it| it.quarantined_replicas = 1),
    ("under_replicated", |it| it.under_replicated_shards = 1),
    ("replica_behind", |it| it.behind_replicas = 1),
    ("shard_too_large", |it| it.oversized_shards = 1),
    ("bad_placement", |it| note(it, NoticeTopic::Placement)),
    ("trigger_failing", |it| it.triggers[0].failing = true),
    ("backup_trouble", |it| it.backups[0].trouble = "the store is full".into()),
    ("backup_store_trouble", |it| it.routers[0].backup_store_trouble = "refused".into()),
    ("backup_encryption_trouble", |it| encryption(it).trouble = "no key".into()),
    ("zookeeper_certificate", |it| note(it, NoticeTopic::ZookeeperCertificate)),
    ("different_settings", |it| note(it, NoticeTopic::Settings)),
    ("security", |it| note(it, NoticeTopic::Security)),
    ("stale_keys", |it| it.routers[0].has_stale_keys = true),
    ("different_keys", |it| it.routers[1].keys_checksum = Some(2)),
    ("revoked_keys", |it| it.routers[0].has_revoked_keys = true),
    ("expired_backup", |it| note(it, NoticeTopic::ExpiredBackup)),
    ("notice", |it| note(it, NoticeTopic::Other)),
];

fn healthy() -> StatusResponse {
    let node = NodeStatus {
        live: true,
        reachable: true,
        leaders: 2,
        symptoms: Some(Symptoms::default()),
        ..NodeStatus::default()
    };
    let with_keys = RouterStatus {
        keys_checksum: Some(1),
        ..RouterStatus::default()
    };
    let recovered = TriggerStatus {
        enabled: true,
        last_error: "it has timed out".to_owned(),
        ..TriggerStatus::default()
    };
    StatusResponse {
        shards: 2,
        nodes: vec![node],
        routers: vec![with_keys, RouterStatus::default()],
        zookeeper_servers: vec![ZookeeperServer::default()],
        triggers: vec![recovered],
        backups: vec![TableBackups::default()],
        ..StatusResponse::default()
    }
}

fn symptoms(status: &mut StatusResponse) -> &mut Symptoms {
    status.nodes[0].symptoms.get_or_insert_default()
}

fn checks(status: &mut StatusResponse) -> &mut FileChecks {
    status.nodes[0].file_checks.get_or_insert_default()
}

fn encryption(status: &mut StatusResponse) -> &mut BackupEncryption {
    status.backup_encryption.get_or_insert_default()
}

fn note(status: &mut StatusResponse, topic: NoticeTopic) {
    status.notices.push(format!("A notice about {topic:?}."));
    status.notice_topics.push(topic.into());
}

fn all_kinds() -> impl Iterator<Item = &'static Kind> {
    KINDS
        .iter()
        .chain(KEY_KINDS)
        .chain(INFO_KINDS)
        .chain([&NOTICE])
}

fn kinds(status: &StatusResponse) -> Vec<&'static str> {
    problems(status).iter().map(|it| it.kind.name).collect()
}

#[test]
fn each_fault_has_its_kind() {
    assert_eq!(kinds(&healthy()), [""; 0]);
    for (kind, fault) in CASES {
        let mut status = healthy();
        fault(&mut status);
        assert_eq!(kinds(&status), [*kind]);
    }
    for Kind { name, .. } in all_kinds() {
        assert!(CASES.iter().any(|it| it.0 == *name), "no case for {name}");
    }
}

/// The console's headline is the first entry of the JSON.
#[test]
fn the_checks_the_text_and_the_json_agree_beside_any_two_faults() {
    let only = |check, check_keys| Args {
        check,
        check_keys,
        ..Args::default()
    };
    let doubts_keys = |kind: &str| kind.ends_with("_keys") || kind == "zookeeper_unavailable";
    for (one, first) in CASES {
        for (other, second) in CASES.iter().filter(|it| it.0 != "no_data_node") {
            let mut status = healthy();
            second(&mut status);
            first(&mut status);
            let json: Value = output::json::status(&status).parse().unwrap();
            let text = output::status::cluster(&status, false);
            let is_critical = json["diagnosis"][0]["severity"] == "critical";
            let fails = check(&only(true, false), &status).is_err();
            assert_eq!(fails, is_critical, "{text}");
            assert_eq!(fails, !text.contains("every shard can serve"), "{text}");
            let fails = check(&only(false, true), &status).is_err();
            assert_eq!(fails, doubts_keys(one) || doubts_keys(other), "{text}");
            assert!(check(&only(false, false), &status).is_ok());
        }
    }
}

#[test]
fn the_manual_lists_the_kinds_in_their_order() {
    let manual = include_str!("../../../../../docs/reference/status.md");
    let (_, table) = manual
        .split_once("| kind | severity | meaning |\n|---|---|---|\n")
        .unwrap();
    let mut rows = table.lines().take_while(|it| !it.is_empty());
    for kind in all_kinds() {
        let severity = json!(kind.severity);
        let start = format!("| `{}` | {} | ", kind.name, severity.as_str().unwrap());
        let row = rows.next().unwrap_or_default();
        assert!(
            row.starts_with(&start) && row.contains(kind.meaning),
            "expected {start}{}, found {row}",
            kind.meaning
        );
    }
    assert_eq!(rows.next(), None);
    assert!(all_kinds().is_sorted_by_key(|it| it.severity));
}

#[test]
fn a_refused_session_is_not_called_an_outage() {
    let mut status = healthy();
    status.zookeeper_refusal = "a quota is full".into();
    status.outdated.clone_from(&status.zookeeper_refusal);
    let text = json!(problems(&status)).to_string();
    assert!(text.contains("OUTDATED") && !text.contains("UNAVAILABLE"));
}

#[test]
fn a_stuck_node_that_leads_no_shard_is_not_critical() {
    let mut status = healthy();
    symptoms(&mut status).stuck = true;
    status.nodes[0].leaders = 0;
    assert!(!problems(&status).iter().any(Problem::is_critical));
}

#[test]
fn each_notice_stands_once_whatever_its_topic() {
    let mut status = healthy();
    status.damaged_tables = 1;
    note(&mut status, NoticeTopic::DamagedTable);
    // The first has no problem to belong to, and the second comes from a later release.
    note(&mut status, NoticeTopic::HeldName);
    status.notices.push("News.".to_owned());
    status.notice_topics.push(1000);
    let found = problems(&status);
    assert_eq!(kinds(&status), ["damaged_table", "notice"]);
    assert_eq!(found[0].finding.details, status.notices[..1]);
    assert_eq!(found[1].finding.details, status.notices[1..]);
}

// For 0.7.0: its routers send no symptoms, no topics and no fields about their keys' files.
#[test]
fn the_status_of_the_last_release_fails_the_same_checks() {
    let mut status = healthy();
    status.nodes[0].symptoms = None;
    status.nodes[0].trouble = "the process is stuck in a read from the disk".to_owned();
    status.notices = vec![
        "Security of a:7400: still uses the old access keys of keys.toml: …".to_owned(),
        "Security of a:7400: its file still has revoked access keys (x): remove them.".to_owned(),
    ];
    let expected = [
        "stuck_leader",
        "node_trouble",
        "stale_keys",
        "revoked_keys",
        "notice",
    ];
    assert_eq!(kinds(&status), expected);
}
