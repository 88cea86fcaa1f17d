//! The catalogue of [`mutants`].
//!
//! Only the simulation depends on it, so a new entry rebuilds no crate of the product. A test checks
//! that the entries and the product's code have the same names.

use mutants::Mutant;

/// The description of a mutant.
#[derive(Debug)]
pub struct Entry {
    pub mutant: Mutant,
    /// The name for command lines and reports.
    pub name: &'static str,
    /// The mistake, in one sentence.
    pub mistake: &'static str,
    /// The promises that it violates, in words.
    pub violates: &'static str,
    /// The load, faults and circumstances that are necessary to trigger it.
    pub needs: &'static str,
    pub caught_by: CaughtBy,
    /// Real systems that are known to have had this mistake. It may be empty.
    pub seen_in: &'static str,
}

/// The mutant with this [`Entry::name`].
pub fn named(name: &str) -> Option<Mutant> {
    let found = ALL.iter().find(|entry| entry.name == name);
    found.map(|entry| entry.mutant)
}

/// What must catch a mutant. No entry names a seed, because seeds move with every change of timing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CaughtBy {
    /// A scenario and a property. CI searches the scenario for a seed that violates the property.
    /// It should find one within a few seeds, because a seed costs seconds.
    Ci(&'static str, &'static str),
    /// Like [`Self::Ci`], but without the invariants that look into the nodes. They would catch the
    /// mutant before any client notices it.
    Clients(&'static str, &'static str),
    /// A scenario. Only `scripts/soak` searches it, for a seed that violates any property.
    Soak(&'static str),
    /// A crate. One of its tests activates the mutant, because seeds rarely produce the events that
    /// it needs.
    Test(&'static str),
}

macro_rules! catalogue {
    ($($variant:ident $name:literal {
        mistake: $mistake:literal,
        violates: $violates:literal,
        needs: $needs:literal,
        caught_by: $kind:ident $details:tt,
        $(seen_in: $seen_in:literal,)?
    })*) => {
        /// All entries, ordered by layer.
        pub static ALL: &[Entry] = &[$(Entry {
            mutant: Mutant(stringify!($variant)),
            name: $name,
            mistake: $mistake,
            violates: $violates,
            needs: $needs,
            caught_by: CaughtBy::$kind $details,
            seen_in: concat!($($seen_in)?),
        },)*];
    };
}

catalogue! {
    // Raft: terms and votes.
    VoteBeforeSync "vote-before-sync" {
        mistake: "A vote is answered before it is durable, and forgotten in a crash.",
        violates: "election safety; promises are durable",
        needs: "crashes that lose unsynced writes, during elections",
        caught_by: Ci("disks", "acknowledged-is-durable"),
        seen_in: "hashicorp/raft, TiKV",
    }
    TermNotPersisted "term-not-persisted" {
        mistake: "A new term is written only together with a vote in it.",
        violates: "promises are durable; after a crash the log is ahead of the term, and the replica refuses to start",
        needs: "crashes of followers",
        caught_by: Soak("elections"),
        seen_in: "PySyncObj",
    }
    StaleTermAppend "stale-term-append" {
        mistake: "An append of a leader of the past is taken like one of the present.",
        violates: "state machine safety; a replica stops with two leaders in a term",
        needs: "network cuts around leaders, delayed messages",
        caught_by: Soak("elections"),
    }
    VoteForOlderLog "vote-for-older-log" {
        mistake: "A candidate gets the vote although its log is older than the voter's.",
        violates: "leader completeness; confirmed writes are lost",
        needs: "followers that lag, leaders that fall",
        caught_by: Soak("elections"),
    }
    VoteTwice "vote-twice" {
        mistake: "A replica gives its vote to every candidate of a term.",
        violates: "election safety",
        needs: "candidates in the same term: slow or cut networks",
        caught_by: Ci("elections", "one-vote-per-term"),
    }
    TermForgottenAtStart "term-forgotten-at-start" {
        mistake: "A replica that starts again takes the term of its last entry for its own, and forgets its vote.",
        violates: "election safety; the term of a replica never falls",
        needs: "restarts during elections",
        caught_by: Soak("elections"),
        seen_in: "PySyncObj",
    }

    // Raft: the log.
    CommitOfEarlierTerm "commit-of-earlier-term" {
        mistake: "A new leader commits entries of earlier terms by counting their copies, without an entry of its own (the paper's Figure 8).",
        violates: "leader completeness; confirmed writes are lost",
        needs: "leaders that fall again and again, each with entries that few have",
        caught_by: Soak("figure-8"),
    }
    CommitWithoutMajority "commit-without-majority" {
        mistake: "An entry counts as committed once the leader alone has it durably.",
        violates: "leader completeness; confirmed writes are lost",
        needs: "leaders that are cut off or fall under load",
        caught_by: Ci("elections", "leader-completeness"),
    }
    LeaderCountsUnsynced "leader-counts-unsynced" {
        mistake: "The leader counts its own copy of an entry before its log is synced.",
        violates: "leader completeness; confirmed writes are lost",
        needs: "crashes of leaders under load, with one follower behind",
        caught_by: Soak("disks"),
    }
    AppendAckBeforeSync "append-ack-before-sync" {
        mistake: "A follower confirms entries before they are durable.",
        violates: "promises are durable; confirmed writes are lost",
        needs: "crashes of followers that lose unsynced writes, or of all nodes at once",
        caught_by: Soak("elections"),
    }
    PreviousTermUnchecked "previous-term-unchecked" {
        mistake: "An append is taken by the index of the entry before it, whatever that entry's term.",
        violates: "log matching; state machine safety",
        needs: "deposed leaders with entries that no other replica has",
        caught_by: Ci("compaction", "log-matching"),
    }
    ConflictKept "conflict-kept" {
        mistake: "An entry that contradicts the leader's is kept instead of cut off with all behind it.",
        violates: "log matching; state machine safety",
        needs: "deposed leaders with entries that no other replica has",
        caught_by: Soak("elections"),
    }
    CommitBeyondMatch "commit-beyond-match" {
        mistake: "A heartbeat carries the commit index as it is, and a follower believes it for whatever its log has there.",
        violates: "state machine safety",
        needs: "deposed leaders with entries that no other replica has",
        caught_by: Soak("elections"),
    }
    QuiesceWithoutLastCommit "quiesce-without-last-commit" {
        mistake: "A follower quiesces before it learns of the last commit, and the leader never tells it.",
        violates: "who rests is level",
        needs: "lost messages after the last write, and nothing to do afterwards",
        caught_by: Soak("idle"),
        seen_in: "TiKV, CockroachDB",
    }
    ReturnUnnoticed "return-unnoticed" {
        mistake: "A group that quiesced without a member stays quiesced when that member's node is heard again.",
        violates: "a returning replica catches up at once",
        needs: "a node that returns with quiesced replicas",
        caught_by: Test("datanode"),
    }
    LeaderUnwarned "leader-unwarned" {
        mistake: "A quiesced follower does not wake its leader when another member asks for its vote.",
        violates: "one broken link causes no election",
        needs: "an idle group, and a member that reaches only a follower",
        caught_by: Test("datanode"),
    }
    LeadershipNotRechecked "leadership-not-rechecked" {
        mistake: "A leader that quiesced without a member never checks that it still leads.",
        violates: "a replica with old data refuses eventual reads",
        needs: "a broken link, and an election whose messages to the old leader are lost",
        caught_by: Test("datanode"),
    }
    QuiesceWithSilentNode "quiesce-with-silent-node" {
        mistake: "A leader that a silent node has woken quiesces again, because of answers from before its rest.",
        violates: "a leader without a majority steps down in time",
        needs: "an idle group that loses its majority",
        caught_by: Test("datanode"),
    }
    HeartbeatsBehindEntries "heartbeats-behind-entries" {
        mistake: "Heartbeats and their answers wait behind all entries for the same node.",
        violates: "a full link causes no election",
        needs: "large writes over a slow link",
        caught_by: Ci("full-link", "no-election"),
    }
    QuiesceBehindEntries "quiesce-behind-entries" {
        mistake: "A leader ends its heartbeats, and the message that says so waits behind the entries of other groups.",
        violates: "a full link causes no election",
        needs: "idle groups beside large writes over a slow link",
        caught_by: Test("datanode"),
    }
    StuckEntriesOvertaken "stuck-entries-overtaken" {
        mistake: "Heartbeats go on although no entry gets through.",
        violates: "a put succeeds within five seconds while a majority is healthy",
        needs: "a leader whose connections for entries stall",
        caught_by: Test("datanode"),
    }
    SignsOvertakeStuckEntries "signs-overtake-stuck-entries" {
        mistake: "Empty frames go on although no entry and no heartbeat gets through.",
        violates: "eventual reads are at most five seconds old",
        needs: "a quiesced follower whose connection for entries stalls",
        caught_by: Test("datanode"),
    }
    LostAppendNotResent "lost-append-not-resent" {
        mistake: "A leader trusts the network with what it has sent once.",
        violates: "at rest, replicas are equal",
        needs: "lost messages, and then no further writes",
        caught_by: Soak("idle"),
    }
    SnapshotKeepsLog "snapshot-keeps-log" {
        mistake: "After a snapshot was installed, the entries behind it stay although they are of another history.",
        violates: "log matching; a replica stops because a leader contradicts what it calls committed",
        needs: "a deposed leader with many entries that no other replica has, while the others compact their logs",
        caught_by: Soak("compaction"),
        seen_in: "Scylla #9551",
    }

    // Raft: reads.
    ReadWithoutRound "read-without-round" {
        mistake: "A leader serves a consistent read without asking whether it still is the leader.",
        violates: "linearizability",
        needs: "leaders that are cut off or paused, and clients that still reach them",
        caught_by: Soak("stale-leaders"),
        seen_in: "etcd, jraft",
    }
    VoucherOfAnyTerm "voucher-of-any-term" {
        mistake: "A leader takes the voucher of a follower that is in another term.",
        violates: "linearizability",
        needs: "a forwarded read that reaches a deposed leader",
        caught_by: Test("raft"),
    }
    VoucherBeforeOwnTerm "voucher-before-own-term" {
        mistake: "A new leader takes a voucher before it has committed an entry of its own term.",
        violates: "linearizability",
        needs: "forwarded reads while leaders change under load",
        caught_by: Test("raft"),
    }
    LearnerVouches "learner-vouches" {
        mistake: "A leader takes the voucher of a replica without a vote.",
        violates: "linearizability",
        needs: "a leader that is cut off together with its learner",
        caught_by: Test("raft"),
    }
    AnyVoterVouches "any-voter-vouches" {
        mistake: "One voucher is enough, also among five voters or in a joint configuration.",
        violates: "linearizability",
        needs: "a leader that is cut off together with one follower",
        caught_by: Test("raft"),
    }
    OldEchoVouches "old-echo-vouches" {
        mistake: "Followers that echoed the latest round count towards a voucher's quorum, though that round began before the read.",
        violates: "linearizability",
        needs: "five voters or a joint configuration, and a leader that is cut off",
        caught_by: Test("raft"),
    }
    ExpiredPromiseVouches "expired-promise-vouches" {
        mistake: "Followers that once promised a lease count towards a voucher's quorum.",
        violates: "linearizability",
        needs: "leases, and a leader that is cut off for longer than its lease",
        caught_by: Test("raft"),
    }
    VouchedAtHanded "vouched-at-handed" {
        mistake: "A vouched read waits only for the entries that were handed out, not for all committed ones.",
        violates: "linearizability",
        needs: "a forwarded read right after a new leader's first commit",
        caught_by: Test("raft"),
    }
    CopyVouches "copy-vouches" {
        mistake: "A leader takes the voucher of a process on a copy of a data directory.",
        violates: "linearizability",
        needs: "a copy that runs beside its original, and a deposed leader",
        caught_by: Test("datanode"),
    }
    VoucherCoversOtherReads "voucher-covers-other-reads" {
        mistake: "A voucher confirms all reads that wait at the leader.",
        violates: "linearizability",
        needs: "a late voucher that reaches a deposed leader",
        caught_by: Test("datanode"),
    }
    VoucherReused "voucher-reused" {
        mistake: "A router keeps a voucher for reads that arrive later.",
        violates: "linearizability",
        needs: "a router beside a replica, which still asks a deposed leader",
        caught_by: Test("router"),
    }
    TermPublishedLate "term-published-late" {
        mistake: "Routers see a replica's new term only once it has applied an entry of that term.",
        violates: "linearizability",
        needs: "a deposed leader, and a follower that lags behind the new one",
        caught_by: Test("datanode"),
    }
    AbsentReplicaVouches "absent-replica-vouches" {
        mistake: "Routers still get the voucher of a replica that has stopped, was removed or is in quarantine.",
        violates: "linearizability",
        needs: "a shard that is recovered from that replica, and its old leader",
        caught_by: Test("datanode"),
    }
    EndedNodeVouches "ended-node-vouches" {
        mistake: "A stream that outlasts a node's restart within its process gets the terms of the earlier run.",
        violates: "linearizability",
        needs: "a storage failure, then an election, and a deposed leader",
        caught_by: Test("datanode"),
    }
    ReadBeforeOwnTerm "read-before-own-term" {
        mistake: "A new leader serves consistent reads before it has committed an entry of its own term.",
        violates: "linearizability",
        needs: "changes of leaders under load",
        caught_by: Soak("elections"),
        seen_in: "etcd #7331, TiKV #6340",
    }
    ReadEchoOfAnyRound "read-echo-of-any-round" {
        mistake: "An answer to any round of reads confirms all rounds, later ones included.",
        violates: "linearizability",
        needs: "delayed messages to a leader that was replaced meanwhile",
        caught_by: Soak("stale-leaders"),
        seen_in: "etcd #20418",
    }

    LeaseFromReceipt "lease-from-receipt" {
        mistake: "A leader's lease begins when a follower's answer arrives, not when the heartbeat that is answered was sent.",
        violates: "linearizability",
        needs: "leases; leaders that are paused or hear late, and find old answers when the followers' promises are over",
        caught_by: Soak("leases"),
    }
    LeaseAfterTransfer "lease-after-transfer" {
        mistake: "A leader keeps its lease although it has told another one to stand, for whom followers vote in spite of their promises.",
        violates: "linearizability",
        needs: "leases; transfers to a follower whom the old leader does not hear any more",
        caught_by: Soak("leases"),
    }
    LeaseCountedInTicks "lease-counted-in-ticks" {
        mistake: "A lease is measured in ticks, and those that a pause has swallowed are never made up for.",
        violates: "linearizability",
        needs: "leases; leaders that are paused and cut off",
        caught_by: Soak("leases"),
    }

    // Raft: replacing members.
    NewVotersAlone "new-voters-alone" {
        mistake: "While a voter is being replaced, a majority of the new voters is enough.",
        violates: "election safety; leader completeness",
        needs: "replacements, and leaders of the previous voters that are cut off",
        caught_by: Test("raft"),
    }
    JointLeftUncommitted "joint-left-uncommitted" {
        mistake: "A leader proposes the next configuration before the previous one is applied.",
        violates: "election safety; leader completeness",
        needs: "replacements while leaders fall",
        caught_by: Test("raft"),
        seen_in: "the first description of changes by one server",
    }
    ConfigurationWhenApplied "configuration-when-applied" {
        mistake: "A configuration is in force only once it is applied, not when it is in the log.",
        violates: "election safety; leader completeness",
        needs: "replacements, and replicas that apply late",
        caught_by: Soak("moves"),
        seen_in: "etcd, TiKV",
    }
    CutKeepsConfiguration "cut-keeps-configuration" {
        mistake: "A configuration stays in force although its entry was removed from the log.",
        violates: "configurations meet; election safety",
        needs: "leaders that fall while they replace a member",
        caught_by: Test("raft"),
    }
    LearnerNeverVotes "learner-never-votes" {
        mistake: "A replica refuses its vote because it does not know yet that it has become a voter.",
        violates: "serves again after faults",
        needs: "replacements, and a candidate that needs the new voter",
        caught_by: Test("raft"),
        seen_in: "etcd",
    }
    NonMemberUnheard "non-member-unheard" {
        mistake: "A replica ignores a leader that it does not know to be a member.",
        violates: "serves again after faults",
        needs: "replicas that miss several replacements",
        caught_by: Test("raft"),
    }
    RemovedByUncommitted "removed-by-uncommitted" {
        mistake: "A replica is told that it was removed although that configuration is not committed.",
        violates: "members stay",
        needs: "replacements that are cut off the log",
        caught_by: Test("raft"),
    }

    FirstSnapshotBeforeEntry "first-snapshot-before-entry" {
        mistake: "A replica is created from a snapshot that was taken before the replica was added to the group.",
        violates: "members stay",
        needs: "a replacement, and a leader that has not applied the entry that adds the replica",
        caught_by: Test("datanode"),
    }
    LearnerCounts "learner-counts" {
        mistake: "A leader commits an entry that only it and a learner have.",
        violates: "leader completeness",
        needs: "a learner that is faster than the voters, and a change of the leader",
        caught_by: Test("raft"),
    }
    MessageMakesReplica "message-makes-replica" {
        mistake: "A message for a replica that does not exist yet creates an empty one.",
        violates: "a replica that was not created yet sends nothing",
        needs: "a move",
        caught_by: Ci("busy-moves", "uncreated-are-silent"),
        seen_in: "TiKV #413, CockroachDB #7600",
    }
    ReplicaIdIsNodeId "replica-id-is-node-id" {
        mistake: "A new replica gets the id of its node, like an earlier replica there.",
        violates: "a replica id is used once",
        needs: "a replica that moves away from a node and back",
        caught_by: Ci("busy-moves", "ids-are-used-once"),
    }
    WithdrawnIdReturns "withdrawn-id-returns" {
        mistake: "A node answers with the same replica id for a later version of the configuration.",
        violates: "a replica id is used once",
        needs: "a move that is withdrawn and begun again",
        caught_by: Test("datanode"),
    }
    CompletionForSuccessor "completion-for-successor" {
        mistake: "A node does not wait until the applier has closed a replica, so late results count for the next replica of the shard.",
        violates: "leader completeness",
        needs: "a slow applier, and a replica that is replaced on the same node",
        caught_by: Test("datanode"),
    }
    ListedWithOnlyVoters "listed-with-only-voters" {
        mistake: "A router lists a shard without the member that is joining or leaving it.",
        violates: "no member of a group is destroyed",
        needs: "a record from before a split that is restored while a replica of a child moves",
        caught_by: Test("router"),
    }
    ListedWithoutLeader "listed-without-leader" {
        mistake: "A router lists the children of a split as soon as one node has them.",
        violates: "a listed shard has had a majority",
        needs: "a split whose replicas start the children at different times",
        caught_by: Test("router"),
    }
    RecoversAGrandparent "recovers-a-grandparent" {
        mistake: "recover-shard looks for a shard's children, but not for their descendants.",
        violates: "a recovery keeps the newest data that a live node has",
        needs: "a ZooKeeper from before two splits, and a node that missed both",
        caught_by: Test("router"),
    }
    DeletionMissesChildren "deletion-misses-children" {
        mistake: "A deletion takes a retired shard for sealed, although its children serve.",
        violates: "a deleted table serves nothing",
        needs: "a deletion before the children are listed, and nodes that the controller then can't reach",
        caught_by: Test("router"),
    }
    TargetAfterChange "target-after-change" {
        mistake: "The controller adds a replica to a group before ZooKeeper names its node.",
        violates: "ZooKeeper names every node that may vote",
        needs: "a lost node",
        caught_by: Soak("moves"),
    }
    VersionRefreshed "version-refreshed" {
        mistake: "A change of the members applies to the latest configuration, not to the one for which it was planned.",
        violates: "ZooKeeper names every node that may vote",
        needs: "a deposed controller whose request arrives after the move was withdrawn",
        caught_by: Test("datanode"),
    }
    NodeLevelFalls "node-level-falls" {
        mistake: "A node announces the last release's level on a directory of a later format.",
        violates: "levels never fall; the last release reads all that a compatible node has stored",
        needs: "a start with MINIDYNAMO_COMPATIBLE_WITH after one without it",
        caught_by: Test("datanode"),
    }
    StartsBelowClusterLevel "starts-below-cluster-level" {
        mistake: "A process starts although the cluster may have records above its level.",
        violates: "a finished upgrade stays finished",
        needs: "a start with MINIDYNAMO_COMPATIBLE_WITH after all processes ran without it",
        caught_by: Test("coordination"),
    }
    FormatRaisedUnasked "format-raised-unasked" {
        mistake: "A node changes its directory before it asks whether older processes run.",
        violates: "the old binary of a refused process starts again",
        needs: "a start beside a process below the floor",
        caught_by: Test("datanode"),
    }
    FloorRaisedBesideOlderProcess "floor-raised-beside-older-process" {
        mistake: "A process raises the cluster's level before it looks for older processes.",
        violates: "the old binary of a refused process starts again",
        needs: "a start beside a process below the floor",
        caught_by: Test("coordination"),
    }
    FloorNotRecorded "floor-not-recorded" {
        mistake: "A process starts without raising the cluster's level to the floor.",
        violates: "no process below the floor joins",
        needs: "a cluster without the znode of its level",
        caught_by: Test("coordination"),
    }
    NoSecondLookForOlderProcesses "no-second-look-for-older-processes" {
        mistake: "A process does not look for older ones again after it has raised the cluster's level.",
        violates: "no process starts beside one below the floor",
        needs: "an old process that registers during the start",
        caught_by: Test("coordination"),
    }
    DownMemberBelowFloor "down-member-below-floor" {
        mistake: "A member that is down counts with its old level, also below the floor.",
        violates: "a shard with a majority takes writes",
        needs: "a node that has been off since an old release",
        caught_by: Test("datanode"),
    }
    RetiresWithoutZooKeeper "retires-without-zookeeper" {
        mistake: "A router lets a shard retire although ZooKeeper is away.",
        violates: "an outage of ZooKeeper leaves the tables' records true",
        needs: "an outage of ZooKeeper during the copy of a split",
        caught_by: Test("router"),
    }
    UnknownMajorityIgnored "unknown-majority-ignored" {
        mistake: "A leader uses its own level although it knows that of no majority.",
        violates: "an upgrade stops no shard",
        needs: "ZooKeeper loses its records of nodes during an upgrade",
        caught_by: Test("datanode"),
    }
    LevelUnchecked "level-unchecked" {
        mistake: "A leader uses a level that a member of its group does not know.",
        violates: "no replica stops",
        needs: "nodes of different versions",
        caught_by: Test("datanode"),
    }
    OnlyLeaderKeepsLog "only-leader-keeps-log" {
        mistake: "A follower purges entries that another member lacks.",
        violates: "a node that returns gets only what it has missed",
        needs: "a new leader while a member is away",
        caught_by: Test("datanode"),
    }
    LogBudgetIgnored "log-budget-ignored" {
        mistake: "Groups keep their logs for a member whatever space that takes.",
        violates: "memory and disk are bounded",
        needs: "a long absence, or a disk that fills",
        caught_by: Test("datanode"),
    }
    PinEndsWithTransfer "pin-ends-with-transfer" {
        mistake: "The leader purges its log while a voter catches up after its snapshot.",
        violates: "a member needs one snapshot",
        needs: "writes during and after a transfer",
        caught_by: Test("datanode"),
    }
    UnfitFollowerMustApply "unfit-follower-must-apply" {
        mistake: "A follower that only follows must apply its old entries before it gets more.",
        violates: "a majority that can log commits",
        needs: "a lagging follower that can't apply, while another member is away",
        caught_by: Test("raft"),
    }
    DamagedFollowerStarves "damaged-follower-starves" {
        mistake: "A damaged follower gets no entries, like a full one.",
        violates: "a majority that can log commits",
        needs: "a damaged follower, while another member is away",
        caught_by: Test("raft"),
    }
    IdleGroupKeepsOldPart "idle-group-keeps-old-part" {
        mistake: "A group's log is compared with its part only after a write.",
        violates: "the log stays within its budget",
        needs: "new groups beside idle ones with long logs",
        caught_by: Test("datanode"),
    }
    FetchesUnlimited "fetches-unlimited" {
        mistake: "A follower gets old entries as fast as the leader reads them.",
        violates: "a node that returns gets only what it has missed",
        needs: "a follower that applies slowly",
        caught_by: Test("datanode"),
    }
    LearnerOutrun "learner-outrun" {
        mistake: "Writers are never slowed down for a new replica.",
        violates: "every shard gets all its replicas",
        needs: "a log that grows faster than snapshots arrive",
        caught_by: Test("datanode"),
        seen_in: "CockroachDB #8629",
    }
    ShareOutrunsLearner "share-outruns-learner" {
        mistake: "Writers may fill the share of the budget again, although the budget has refused it.",
        violates: "every shard gets all its replicas",
        needs: "a log that makes the disk's space short during each snapshot",
        caught_by: Test("datanode"),
    }

    // The log on disk.
    LogReportedBeforeSync "log-reported-before-sync" {
        mistake: "A batch of the log counts as durable once it is written, without a sync.",
        violates: "confirmed writes are lost; election safety",
        needs: "power cuts on a majority of a shard's nodes, at once or in a row",
        caught_by: Soak("elections"),
    }
    FailedSyncIgnored "failed-sync-ignored" {
        mistake: "A failed sync is passed over, and the next one is believed.",
        violates: "confirmed writes are lost; a node with a failed disk goes on",
        needs: "failing syncs, and power cuts after them",
        caught_by: Soak("everything"),
        seen_in: "PostgreSQL's fsync findings, seen here on ext4",
    }
    ChecksumSkipped "checksum-skipped" {
        mistake: "Recovery of the log takes records without looking at their checksums, so a torn end passes for whole.",
        violates: "log matching; a replica stops because an entry can't be decoded",
        needs: "power cuts that tear batches of several sectors, values of a few hundred bytes",
        caught_by: Soak("lost-log"),
        seen_in: "etcd #6378",
    }
    DamagedBatchSkipped "damaged-batch-skipped" {
        mistake: "Recovery skips a damaged batch of the log, and its groups go on without their entries and votes in it.",
        violates: "what a replica acknowledged is durable",
        needs: "a bad sector in the log",
        caught_by: Ci("lost-log", "log-can-be-read"),
    }
    IdleGroupPinsLog "idle-group-pins-log" {
        mistake: "Needed records leave an old segment only together with a new batch.",
        violates: "the kept log gives way on a full disk",
        needs: "an idle group, and a node that refuses puts",
        caught_by: Test("storage"),
    }
    ReclaimIgnoresRoom "reclaim-ignores-room" {
        mistake: "To release old segments, the log begins a new one that does not fit.",
        violates: "a node with a full disk serves reads",
        needs: "a long log on a completely full disk",
        caught_by: Test("storage"),
    }
    NoRoomForMark "no-room-for-mark" {
        mistake: "A batch may fill its segment, so that no mark says that it was synced.",
        violates: "what a replica acknowledged is durable",
        needs: "a bad sector in a last batch that ends with its segment",
        caught_by: Test("storage"),
    }
    TornSegmentContinued "torn-segment-continued" {
        mistake: "The log continues in a segment that has records of a torn batch, but no header of a batch.",
        violates: "what a replica acknowledged is durable",
        needs: "a torn first batch, then a lost write of records of the same lengths",
        caught_by: Test("storage"),
    }
    ForeignRecordsSalvaged "foreign-records-salvaged" {
        mistake: "Recovery keeps the intact records of a batch whose header or directory contradicts them.",
        violates: "what a replica acknowledged is durable",
        needs: "a stale sector with records that were written for the same place",
        caught_by: Test("storage"),
    }
    SuccessorNotNoted "successor-not-noted" {
        mistake: "A segment does not name the next one, so the log seems to end with it if that file is lost.",
        violates: "what a replica acknowledged is durable",
        needs: "the loss of the log's newest file",
        caught_by: Test("storage"),
    }
    CutSegmentTakenForTorn "cut-segment-taken-for-torn" {
        mistake: "Recovery takes the missing end of the newest segment for a torn write.",
        violates: "what a replica acknowledged is durable",
        needs: "a file of the log that is cut off",
        caught_by: Test("storage"),
    }
    LogChangedBeforeCheck "log-changed-before-check" {
        mistake: "A start removes segments before it checks that no group lacks an entry.",
        violates: "what a replica acknowledged is durable",
        needs: "a damaged header of the newest segment, and the loss of the segment before it",
        caught_by: Test("storage"),
    }
    SegmentNamedBeforeSync "segment-named-before-sync" {
        mistake: "A fresh segment of the log takes its place before its content is synced, what recovery has copied into it included.",
        violates: "a node can't start: its log is damaged; confirmed writes are lost",
        needs: "a power cut soon after a start",
        caught_by: Soak("elections"),
    }
    RecoveryWithoutLog "recovery-without-log" {
        mistake: "A replica whose log is gone goes on under its old identity with an empty one.",
        violates: "election safety; confirmed writes are lost",
        needs: "a log directory that is lost while the rest of the data directory stays",
        caught_by: Soak("lost-log"),
    }
    CompactionBeyondDurable "compaction-beyond-durable" {
        mistake: "The log is purged up to what is applied instead of what the store has made durable.",
        violates: "a replica can't start: the entries after its state are gone",
        needs: "a small bound of the log, and power cuts under load",
        caught_by: Soak("compaction"),
        seen_in: "TiKV #11746",
    }
    LogNeverCompacted "log-never-compacted" {
        mistake: "The log is never purged.",
        violates: "the size of the log is bounded",
        needs: "writes of several times the bound of the log",
        caught_by: Soak("large-values"),
    }

    // State and snapshots.
    AppliedIndexApart "applied-index-apart" {
        mistake: "The applied index is written in a batch of its own behind the data, so that a crash between the two has entries applied twice.",
        violates: "applied index and data agree; replicas are equal at the same index",
        needs: "crashes between two batches of the store, under load",
        caught_by: Ci("compaction", "applied-with-data"),
        seen_in: "etcd 3.5 post-mortem",
    }
    ApplyDependsOnBatching "apply-depends-on-batching" {
        mistake: "A timestamp depends on how many entries this replica applies at a time.",
        violates: "replicas are equal at the same index",
        needs: "load under which entries queue up before a replica, or a replay after a crash",
        caught_by: Soak("elections"),
        seen_in: "etcd #11651",
    }
    RetryAppliedTwice "retry-applied-twice" {
        mistake: "A write that was applied already is applied again when it comes again.",
        violates: "linearizability; one version per write",
        needs: "lost or late answers, so that writes are sent again",
        caught_by: Ci("elections", "versions"),
        seen_in: "TiDB 2.1.7 (Jepsen), TiDB #47060",
    }
    WindowFullOfFuture "window-full-of-future" {
        mistake: "Writes that were issued ahead of the leader's clock fill a shard's memory of requests, and the oldest of them raises the floor.",
        violates: "every other client's write is refused until that time has come",
        needs: "a client whose clock is ahead and that writes much to one shard",
        caught_by: Test("shard"),
    }
    FloorStaysInFuture "floor-stays-in-future" {
        mistake: "After all clocks were wrongly ahead and were put right, a shard keeps the floor of its memory of requests in the future.",
        violates: "the shard takes writes again; without that it refuses them until the date that the clocks had shown",
        needs: "all clocks ahead together for longer than the request window",
        caught_by: Soak("all-nodes"),
    }
    CondemnedReplicaRuns "condemned-replica-runs" {
        mistake: "A replica whose content was proven to differ from the majority's runs again after a restart.",
        violates: "it is stopped, and neither leads nor answers reads from wrong contents",
        needs: "a replica that differs, and a restart of its node",
        caught_by: Test("datanode"),
    }
    LeadershipToCondemned "leadership-to-condemned" {
        mistake: "A leader hands its shard over to a replica of which it knows that its content is wrong.",
        violates: "reads and conditional writes go by the contents of the majority",
        needs: "a replica that differs, at the node where the leadership belongs",
        caught_by: Test("datanode"),
    }
    DamagedLeaderStays "damaged-leader-stays" {
        mistake: "A leader with a hole keeps its leadership.",
        violates: "reads succeed while a sound copy exists",
        needs: "a bad block on a leader",
        caught_by: Test("datanode"),
    }
    WithdrawnWithoutPeer "withdrawn-without-peer" {
        mistake: "A replica that fails the check of content is withdrawn, although no peer has passed.",
        violates: "a bug in the check ends no shard",
        needs: "a check that fails on all replicas",
        caught_by: Test("router"),
    }
    WithdrawnReplicaReads "withdrawn-replica-reads" {
        mistake: "A withdrawn replica answers eventual reads.",
        violates: "a wrong replica never serves",
        needs: "lost items on one replica",
        caught_by: Test("router"),
    }
    MismatchForgotten "mismatch-forgotten" {
        mistake: "A withdrawn replica serves again after a restart.",
        violates: "a wrong replica never serves",
        needs: "lost items on one replica, and a restart",
        caught_by: Test("router"),
    }
    WithdrawnReplicaCompares "withdrawn-replica-compares" {
        mistake: "A withdrawn replica takes part in the comparison of hashes.",
        violates: "it keeps voting, and outvotes no sound replica",
        needs: "writes to lost items",
        caught_by: Test("datanode"),
    }
    OutdatedCheckCounts "outdated-check-counts" {
        mistake: "The result of a check counts although the state or its verdict has changed meanwhile.",
        violates: "a wrong replica never serves",
        needs: "two checks at once, or a snapshot during one",
        caught_by: Test("datanode"),
    }
    LateStopObeyed "late-stop-obeyed" {
        mistake: "A damaged replica stops for its replacement although its group's configuration has changed since the request.",
        violates: "a repair leaves a shard its majority",
        needs: "two damaged replicas, and a delayed request",
        caught_by: Test("datanode"),
    }
    UnreadableReplicaStops "unreadable-replica-stops" {
        mistake: "A replica that can't read an item for a write stops voting at once.",
        violates: "a repair leaves a shard its majority",
        needs: "two damaged replicas, and writes into their holes",
        caught_by: Test("datanode"),
    }
    WitnessOverrun "witness-overrun" {
        mistake: "A leader accepts writes until the witness that it needs has no room for them.",
        violates: "a repair leaves a shard its majority",
        needs: "two damaged replicas, and many writes during the first repair",
        caught_by: Test("datanode"),
    }
    HoleDropTakesUsedKeys "hole-drop-takes-used-keys" {
        mistake: "A node drops a whole hole, also where a replica or the node itself has keys.",
        violates: "damage erases no readable data",
        needs: "a hole that reaches beyond a shard",
        caught_by: Test("datanode"),
    }
    StopWithoutMajority "stop-without-majority" {
        mistake: "The controller stops a damaged replica although the others are no running majority.",
        violates: "a repair leaves a shard its majority",
        needs: "a damaged replica, and another one that is away",
        caught_by: Test("router"),
    }
    StopWithoutSoundLeader "stop-without-sound-leader" {
        mistake: "The controller stops a damaged replica although the leader is damaged too.",
        violates: "a replica stops only if its successor can get a snapshot",
        needs: "holes in all replicas",
        caught_by: Test("router"),
    }
    StopOutOfTurn "stop-out-of-turn" {
        mistake: "Controllers may stop different damaged replicas in one version of a group's configuration.",
        violates: "a repair leaves a shard its majority",
        needs: "two damaged replicas, and a delayed request or two controllers",
        caught_by: Test("router"),
    }
    RecoveryFromHole "recovery-from-hole" {
        mistake: "A shard is recovered from a replica with a hole.",
        violates: "a replica is given up only if it can be copied",
        needs: "a lost majority, and a bad block in the last replica",
        caught_by: Test("router"),
    }
    VersionsRestart "versions-restart" {
        mistake: "A key that was deleted begins with version 1 again when it is written anew.",
        violates: "versions of a key grow and are never used again",
        needs: "deletes and puts of the same keys",
        caught_by: Soak("elections"),
    }
    DeleteLeavesPlaceholder "delete-leaves-placeholder" {
        mistake: "A delete leaves an item without a value behind, for ever.",
        violates: "nothing stands in the place of an absent key but an intent; at rest, the store has exactly the items that exist",
        needs: "deletes",
        caught_by: Soak("elections"),
    }
    SealIgnored "seal-ignored" {
        mistake: "The seal of a shard whose table is being deleted goes through the log and changes nothing.",
        violates: "no router serves a table whose deletion was confirmed",
        needs: "a deletion while a majority of the shard is cut off from the controller and ZooKeeper but not from a router that is cut off as well",
        caught_by: Soak("churn"),
    }
    SnapshotForgetsRequests "snapshot-forgets-requests" {
        mistake: "A snapshot is received without the memory of applied writes, so that a retry after it is applied again.",
        violates: "replicas are equal at the same index; one version per write",
        needs: "a follower that lags so far that it gets a snapshot",
        caught_by: Ci("compaction", "replicas-equal"),
    }
    SnapshotSwitchNotDurable "snapshot-switch-not-durable" {
        mistake: "The log is reset to a snapshot before the state that was made from it is durable.",
        violates: "a replica can't start: the entries after its state are gone",
        needs: "a power cut right after a snapshot was installed",
        caught_by: Test("storage"),
        seen_in: "TiKV #11746",
    }
    GenerationKeepsHole "generation-keeps-hole" {
        mistake: "A snapshot does not drop the range of its generation first.",
        violates: "a snapshot repairs a damaged replica",
        needs: "a hole beyond the current generation",
        caught_by: Test("storage"),
    }
    SwitchKeepsHole "switch-keeps-hole" {
        mistake: "The switch of generations does not drop the pointer's range.",
        violates: "a snapshot repairs a damaged replica",
        needs: "a hole beside the pointer",
        caught_by: Test("storage"),
    }
    SnapshotDropsUsedState "snapshot-drops-used-state" {
        mistake: "A snapshot drops the state of a running replica whose pointer is damaged.",
        violates: "a replica applies entries only to its whole state",
        needs: "a hole over the pointer of a replica that lags",
        caught_by: Test("storage"),
    }
    IdentityNotChecked "identity-not-checked" {
        mistake: "A node ignores the checksum of its identity file.",
        violates: "a flipped bit gives the right answer or an error",
        needs: "a flipped bit in that file",
        caught_by: Test("datanode"),
    }
    FlippedFrameCutOff "flipped-frame-cut-off" {
        mistake: "The embedded coordination store takes a flipped bit in its last frame for a torn write.",
        violates: "a flipped bit gives the right answer or an error",
        needs: "a flipped bit in that frame",
        caught_by: Test("coordination"),
    }
    OldGenerationRead "old-generation-read" {
        mistake: "Readers stay with the generation of keys that a snapshot has replaced and that is removed.",
        violates: "linearizability: items are absent that were written; eventual reads never catch up",
        needs: "a follower that gets a snapshot and is read, or leads, afterwards",
        caught_by: Ci("compaction", "confirmed-writes"),
    }
    OldGenerationQueried "old-generation-queried" {
        mistake: "A small page takes a removed generation of keys for an empty partition.",
        violates: "a page has all items of its range",
        needs: "a query while a follower installs a snapshot",
        caught_by: Test("shard"),
    }
    PlaceholderInPage "placeholder-in-page" {
        mistake: "A scan returns items that only a prepared transaction has written.",
        violates: "linearizability: a scan finds a value that was never written",
        needs: "a scan while a transaction is prepared on an absent key",
        caught_by: Soak("everything"),
    }
    SearchAsksOnce "search-asks-once" {
        mistake: "A search takes no more than its share of the hits from each shard.",
        violates: "a search finds the nearest items",
        needs: "many shards, one of which has most of the nearest items",
        caught_by: Test("router"),
    }
    BackgroundCountsAsLoad "background-counts-as-load" {
        mistake: "Scans, backfills and restores count for the load of a shard.",
        violates: "a table that clients don't use by key keeps its shards",
        needs: "a table that is scanned or backed up for long",
        caught_by: Ci("widening", "calm-tables-stay"),
    }
    HotKeyCountsAsLoad "hot-key-counts-as-load" {
        mistake: "The work of a shard's hottest key counts for its load.",
        violates: "a table with one hot key keeps its shards",
        needs: "a hot key",
        caught_by: Ci("widening", "calm-tables-stay"),
    }
    ReplayCountsAsLoad "replay-counts-as-load" {
        mistake: "A write counts as load on each replica, and again when a restart repeats the log.",
        violates: "followers, a restart and a new leader never look like load",
        needs: "writes a little below the limit",
        caught_by: Ci("widening", "calm-tables-stay"),
    }
    WidthIgnored "width-ignored" {
        mistake: "A busy shard splits however narrow it is.",
        violates: "load never gives a table more than eight shards for each node",
        needs: "a table that stays busy",
        caught_by: Ci("widening", "width-is-bounded"),
    }
    LeaderMovesWithoutGain "leader-moves-without-gain" {
        mistake: "A leadership moves although no node's share becomes more even.",
        violates: "some time after the last split, nothing moves",
        needs: "nothing",
        caught_by: Ci("widening", "balancing-ends"),
    }
    BusyKeyUnchecked "busy-key-unchecked" {
        mistake: "A follower answers the query of a busy key without the router's last write.",
        violates: "own writes are read, at any replica",
        needs: "a key with many queries, and a query right after a write",
        caught_by: Ci("widening", "own-writes-are-read"),
    }
    ScanSkipsGap "scan-skips-gap" {
        mistake: "A scan skips the hashes between the answers of two empty shards.",
        violates: "a scan returns each item, while shards split during its page",
        needs: "an item in the upper child of a split that the router has not noticed",
        caught_by: Ci("widening", "scans-are-whole"),
    }
    ScanSkipsShards "scan-skips-shards" {
        mistake: "A scan ends with the first shard that has no further items.",
        violates: "linearizability: a scan misses items that were written",
        needs: "a table with several shards",
        caught_by: Ci("everything", "items-that-exist"),
    }

    // Transactions on a shard.
    TimestampFallsOnDelete "timestamp-falls-on-delete" {
        mistake: "A delete forgets the timestamp of what it removes, so that a key that is written anew may begin below it.",
        violates: "the timestamp of a key never falls; no transaction takes effect twice",
        needs: "deletes of items from the future: clocks that go back or differ",
        caught_by: Ci("transactions", "timestamps-never-fall"),
    }
    LatePrepareAccepted "late-prepare-accepted" {
        mistake: "A prepare is accepted whatever its timestamp and whatever has become of its transaction.",
        violates: "no transaction takes effect twice; at rest, no intents",
        needs: "prepares that arrive after their transaction is finished",
        caught_by: Soak("transactions"),
    }
    OwnPrepareAConflict "own-prepare-a-conflict" {
        mistake: "A prepare that comes again is refused because of the intents that it has made itself.",
        violates: "a conflict has a cause",
        needs: "lost answers to prepares, or leaders that fall",
        caught_by: Ci("apart", "conflicts-have-a-cause"),
    }
    DecideWithoutWindow "decide-without-window" {
        mistake: "A shard does not remember how a transaction was decided, so that a prepare that comes after the cancellation is accepted.",
        violates: "at rest, no intents; a decision never changes",
        needs: "prepares that arrive after their transaction was cancelled, or a ledger that loses what is half applied",
        caught_by: Test("shard"),
    }
    LateDecisionForgotten "late-decision-forgotten" {
        mistake: "A decision that is too old by the clock of its entry leaves no trace, and by a slower clock the shard denies the transaction.",
        violates: "a transaction is applied on all of its shards or on none",
        needs: "a shard without a majority for a minute, leaders whose clocks differ, and a ledger that loses the entry",
        caught_by: Test("shard"),
    }
    CancelLeavesPlaceholder "cancel-leaves-placeholder" {
        mistake: "A cancelled transaction leaves an item without a value on a key that was absent.",
        violates: "nothing stands in the place of an absent key but an intent",
        needs: "cancelled transactions that put new keys",
        caught_by: Ci("snapshots", "placeholders-have-intents"),
    }
    IntentOverwritten "intent-overwritten" {
        mistake: "A plain put goes through although a transaction is prepared on the item, and the intent is gone.",
        violates: "strict serializability: a part of a transaction is missing",
        needs: "plain writes and transactions on the same keys",
        caught_by: Soak("transactions"),
    }
    SummaryOutlivesDelete "summary-outlives-delete" {
        mistake: "A machine still knows of an item that was deleted, and takes the next put for a change of it.",
        violates: "applied index and data agree",
        needs: "puts to keys that were deleted shortly before",
        caught_by: Ci("compaction", "applied-with-data"),
    }
    PrepareInPart "prepare-in-part" {
        mistake: "A prepare leaves out the items that there are objections to and is accepted for the rest.",
        violates: "strict serializability: a part of a transaction is missing",
        needs: "transactions that compete for keys",
        caught_by: Soak("transactions"),
    }
    IntentsNotInSnapshot "intents-not-in-snapshot" {
        mistake: "A snapshot is received without the records of prepared transactions, so that their decision finds nothing to do.",
        violates: "applied index and data agree; replicas are equal at the same index; at rest, no intents",
        needs: "a follower that gets a snapshot while transactions are prepared",
        caught_by: Ci("snapshots", "applied-with-data"),
    }
    ResponseNotStored "response-not-stored" {
        mistake: "The response to an update is not stored, so a repeated update gets no result.",
        violates: "a repeated update returns what the first attempt returned",
        needs: "updates that return the item, and lost responses",
        caught_by: Test("shard"),
    }
    ResponsesNotInSnapshot "responses-not-in-snapshot" {
        mistake: "A snapshot is received without the stored responses.",
        violates: "replicas are equal at the same index: a repeated update gets another response",
        needs: "a follower that gets a snapshot and leads afterwards",
        caught_by: Ci("items", "replicas-equal"),
    }
    BudgetPerBatch "budget-per-batch" {
        mistake: "The budget for programs covers all entries that are applied together, not one entry.",
        violates: "replicas are equal at the same index",
        needs: "updates of large items, and replicas that group entries differently",
        caught_by: Ci("items", "replicas-equal"),
    }
    LongWorkUntold "long-work-untold" {
        mistake: "The applier reports expensive programs only after all queued ones, so the node takes its own work for a disk that hangs.",
        violates: "a node without a slow disk does not hand over its leaderships",
        needs: "many conditions on large items",
        caught_by: Test("datanode"),
    }
    CheckWithoutTimestamp "check-without-timestamp" {
        mistake: "A transaction leaves no timestamp on an item that it only checked.",
        violates: "a transaction is applied on all of its shards or on none",
        needs: "a ledger that loses entries of transactions with checks",
        caught_by: Test("shard"),
    }
    BackwardIgnored "backward-ignored" {
        mistake: "A query in descending order returns the items in ascending order.",
        violates: "a page has the items of its range in order",
        needs: "queries of partition keys with several items",
        caught_by: Ci("items", "pages-are-in-order"),
    }
    InvocationForgotten "invocation-forgotten" {
        mistake: "A router takes a request that an SDK sends again for a new one.",
        violates: "an update that an SDK has repeated counts once",
        needs: "responses that are lost between router and SDK",
        caught_by: Ci("items", "repeated-updates"),
    }
    InvocationsDisplaced "invocations-displaced" {
        mistake: "A router forgets the oldest requests of SDKs to make room for new ones.",
        violates: "an update that an SDK has repeated counts once",
        needs: "a lost response, and more writes than a router can remember",
        caught_by: Test("router"),
    }
    ThrottlingClearsDoubt "throttling-clears-doubt" {
        mistake: "A router gives a write a new identity after a throttled attempt, although an earlier one may have been applied.",
        violates: "an update that an SDK has repeated counts once",
        needs: "a lost response, and a second attempt that is throttled",
        caught_by: Test("router"),
    }
    ResultOfEarlierCall "result-of-earlier-call" {
        mistake: "A router gives a write the result of an earlier one with the same invocation id and body.",
        violates: "a confirmed write is applied",
        needs: "a program that always sends the same id, and a write that fails",
        caught_by: Test("router"),
    }
    TokensNotInSnapshot "tokens-not-in-snapshot" {
        mistake: "A snapshot is received without the clients' tokens.",
        violates: "replicas are equal at the same index; a transaction counts twice",
        needs: "a follower that gets a snapshot after transactions with tokens",
        caught_by: Ci("items", "applied-with-data"),
    }
    RepeatConfirmedEarly "repeat-confirmed-early" {
        mistake: "A repeated transaction is confirmed although not all shards have applied the first one.",
        violates: "a consistent read shows every confirmed write",
        needs: "a shard that applies a decision late, and a client that sends the transaction again",
        caught_by: Test("router"),
    }
    CancelledUnasked "cancelled-unasked" {
        mistake: "A router calls a repeated transaction cancelled although no shard has said whether its token was used.",
        violates: "strict serializability: a cancelled transaction has taken effect",
        needs: "transactions that are sent again, and a shard that is slow",
        caught_by: Test("router"),
    }
    SilenceIsAbsence "silence-is-absence" {
        mistake: "A consistent read waits no longer for silent replicas than for unreachable ones.",
        violates: "a client reads its own writes",
        needs: "a leader whose disk hangs",
        caught_by: Test("router"),
    }
    OldDataTakenEarly "old-data-taken-early" {
        mistake: "An eventual read takes old data while a distant or busy replica still answers.",
        violates: "a client reads its own writes",
        needs: "regions, and one cut link",
        caught_by: Test("router"),
    }
    OwnWritesForgotten "own-writes-forgotten" {
        mistake: "A router does not remember what it has written.",
        violates: "a client reads its own writes through its router",
        needs: "eventual reads right after writes",
        caught_by: Ci("one-node", "own-writes"),
    }
    IndexOfEarlierEntry "index-of-earlier-entry" {
        mistake: "The answer to a write names the entry before its own, such as the prepare before a commit.",
        violates: "a client reads its own writes through its router",
        needs: "a near follower that learns of commits late",
        caught_by: Ci("region-pulses", "own-writes"),
    }
    LoggedCountsAsApplied "logged-counts-as-applied" {
        mistake: "A follower answers for an index that it has in its log, and not yet in its state.",
        violates: "a client reads its own writes through its router",
        needs: "a near follower that learns of commits late",
        caught_by: Test("datanode"),
    }
    OldReplicaHasOwnWrites "old-replica-has-own-writes" {
        mistake: "A replica that knows that its data is old answers, because it has the writes of the router.",
        violates: "eventual reads are at most five seconds old",
        needs: "a scan after a write to another shard, and a follower that is cut off",
        caught_by: Test("datanode"),
    }
    MissingIndexIgnored "missing-index-ignored" {
        mistake: "A router ignores that the answer to a write has named no index.",
        violates: "a client reads its own writes through its router",
        needs: "a response without an index, and a near follower that lags",
        caught_by: Test("router"),
    }
    ParentCountsAsUnwritten "parent-counts-as-unwritten" {
        mistake: "A router that has written to a child lets any replica of the parent answer.",
        violates: "a client reads its own writes through its router",
        needs: "a change of the record during a split, and a near follower that lags",
        caught_by: Test("router"),
    }
    DistanceIgnored "distance-ignored" {
        mistake: "A router asks distant replicas as readily as near ones.",
        violates: "an operation takes no more round trips than it needs",
        needs: "regions",
        caught_by: Ci("round-trips", "round-trips"),
    }
    SlowWritesRepeated "slow-writes-repeated" {
        mistake: "A router repeats a write after half a second, however slow the link is.",
        violates: "a write crosses each link once",
        needs: "large writes over a slow link",
        caught_by: Ci("full-link", "sent-once"),
    }
    TriggerRepeatsPages "trigger-repeats-pages" {
        mistake: "A trigger gives the read of a large page as little time as that of a small one.",
        violates: "a trigger catches up over a slow link",
        needs: "a long stream behind a slow link",
        caught_by: Ci("full-link-trigger", "links-fall-quiet"),
    }
    PagesWithoutOwnWrites "pages-without-own-writes" {
        mistake: "A router remembers its writes for reads of single items only.",
        violates: "a client finds its own writes in pages from its router",
        needs: "eventual queries right after writes, and replicas that are behind",
        caught_by: Soak("one-node"),
    }
    IndexReadDoesNotWait "index-read-does-not-wait" {
        mistake: "A router that should wait for a global index reads it without waiting for the table's changes.",
        violates: "a read of an index shows the writes that its router has confirmed",
        needs: "a query of an index right after a write",
        caught_by: Ci("expiry", "index-shows-own-writes"),
    }
    RepeatNotAnOwnWrite "repeat-not-an-own-write" {
        mistake: "A router does not remember the writes of a transaction that another router has committed before.",
        violates: "a client reads its own writes through its router",
        needs: "transactions that are sent again to another router, and eventual reads right after it",
        caught_by: Soak("one-node"),
        seen_in: "seen here",
    }
    TokenDependsOnOrder "token-depends-on-order" {
        mistake: "The same transaction with its items in another order counts as another one.",
        violates: "a transaction that is sent again gets the first answer",
        needs: "transactions that are sent again in another order",
        caught_by: Ci("items", "tokens-hold"),
    }
    CancelledTokenStays "cancelled-token-stays" {
        mistake: "The token of a cancelled transaction counts as used.",
        violates: "confirmed writes are lost",
        needs: "transactions that are cancelled and sent again",
        caught_by: Ci("items", "decided-once"),
    }
    CheckUnlocked "check-unlocked" {
        mistake: "An item that a transaction only checks can change before the transaction is decided.",
        violates: "strict serializability: write skew",
        needs: "transactions with checks, and other writes of the same items",
        caught_by: Ci("transactions", "versions"),
    }
    BatchUnread "batch-unread" {
        mistake: "A write is evaluated on the stored item, without the changes of earlier writes that are applied together with it.",
        violates: "an update that was confirmed counts",
        needs: "several updates of one item at a time",
        caught_by: Ci("items", "replicas-run"),
    }
    ResponseOfEntry "response-of-entry" {
        mistake: "A repeated update gets the first response that was stored with its log entry.",
        violates: "a repeated update returns what the first attempt returned",
        needs: "several updates in one log entry, and lost responses",
        caught_by: Soak("items"),
    }
    OldEntryKeepsResponses "old-entry-keeps-responses" {
        mistake: "A log entry of the old format keeps responses as long as one of the new format.",
        violates: "replicas are equal at the same index",
        needs: "replicas of two versions, and updates that return items",
        caught_by: Test("shard"),
    }
    OldEntryHasNewRules "old-entry-has-new-rules" {
        mistake: "A log entry of the old format is applied by the rules of the new format.",
        violates: "replicas are equal at the same index",
        needs: "replicas of two versions, and a leader whose clock is far ahead",
        caught_by: Test("shard"),
    }
    PageRepeatsLast "page-repeats-last" {
        mistake: "A page begins with the last item of the page before.",
        violates: "a scan returns each item once",
        needs: "scans of several pages",
        caught_by: Ci("items", "pages-are-in-order"),
    }
    FullPageEndsScan "full-page-ends-scan" {
        mistake: "A page that is full has no key to continue from.",
        violates: "a scan returns each item once",
        needs: "scans of several pages",
        caught_by: Soak("items"),
    }
    AbsentWithoutLsn "absent-without-lsn" {
        mistake: "An absent key always has the same sequence number, whatever it was meanwhile.",
        violates: "strict serializability: a reading transaction sees two states",
        needs: "transactional reads of keys that come and go",
        caught_by: Soak("absences"),
    }

    // The data node with slow, full or hanging disks.
    FullFollowerAccepts "full-follower-accepts" {
        mistake: "A follower takes entries although more wait for its disks than it has room for.",
        violates: "the bytes that a node holds in memory are bounded",
        needs: "a node that applies more slowly than the others, for a minute, and large values",
        caught_by: Test("datanode"),
    }
    FullLeaderAccepts "full-leader-accepts" {
        mistake: "A leader takes writes although more wait for its disks than it has room for.",
        violates: "the bytes that a node holds in memory are bounded",
        needs: "a shard whose replicas all apply slowly, and large values",
        caught_by: Test("datanode"),
    }
    MessageBeyondBudget "message-beyond-budget" {
        mistake: "A server reads a message although it has no memory left for messages.",
        violates: "the memory of a router is bounded",
        needs: "many large messages that are half sent",
        caught_by: Test("environment"),
    }
    UnfitLeaderStays "unfit-leader-stays" {
        mistake: "A leader whose disk hangs or is full keeps its leadership.",
        violates: "a put succeeds within five seconds while a majority is healthy",
        needs: "a disk that hangs or is full for many seconds on a node that leads",
        caught_by: Ci("one-node", "writes-throughout"),
    }
    NoAllowanceForMatched "no-allowance-for-matched" {
        mistake: "A distant preferred leader must have the entries as soon as a near one.",
        violates: "leaders reach their home",
        needs: "steady writes, and one region far from the others",
        caught_by: Ci("far-home", "leaders-reach-home"),
    }
    NoAllowanceForApplied "no-allowance-for-applied" {
        mistake: "A distant preferred leader must apply the entries as soon as a near one.",
        violates: "leaders reach their home",
        needs: "steady writes, and one region far from the others",
        caught_by: Test("datanode"),
    }
    HomeBeforeApplied "home-before-applied" {
        mistake: "The preferred leader gets its shards back as soon as its log is level, whatever it has applied.",
        violates: "a put succeeds within five seconds while a majority is healthy",
        needs: "a preferred leader that applies slowly",
        caught_by: Test("datanode"),
    }
    FailedStoreStays "failed-store-stays" {
        mistake: "A node whose state store has failed goes on without it.",
        violates: "a put succeeds within five seconds while a majority is healthy",
        needs: "errors of the state stores of two nodes, one after the other",
        caught_by: Soak("one-node"),
    }
    RestartNeedsZooKeeper "restart-needs-zookeeper" {
        mistake: "A node that restarts after a storage failure waits for ZooKeeper before it serves.",
        violates: "a put succeeds within five seconds while a majority is healthy",
        needs: "errors of the state stores of two nodes during an outage of ZooKeeper",
        caught_by: Soak("no-zookeeper"),
    }
    ReadBlocksHeartbeats "read-blocks-heartbeats" {
        mistake: "A thread that carries heartbeats reads items from disk.",
        violates: "a leader whose reads are slow keeps its leadership",
        needs: "real threads, and items that are not cached",
        caught_by: Test("datanode"),
    }
    SnapshotWaitsForEver "snapshot-waits-for-ever" {
        mistake: "A leader keeps its view of the store for as long as the follower accepts no chunk.",
        violates: "the disk space of healthy nodes is bounded",
        needs: "a follower whose disk hangs during a snapshot, and writes that replace items",
        caught_by: Test("datanode"),
    }
    FullDiskLeads "full-disk-leads" {
        mistake: "A node takes no notice of how much room there is on its disk.",
        violates: "a put succeeds within five seconds while a majority is healthy",
        needs: "a node that leads and whose disk fills up",
        caught_by: Test("datanode"),
    }
    ExpiryOutrunsReaders "expiry-outruns-readers" {
        mistake: "TTL deletes at full speed although a reader of the change log is far behind.",
        violates: "a healthy reader gets the record of each expired item",
        needs: "more expired items than fit into the change log, and a reader that is slower than TTL",
        caught_by: Test("router"),
    }
    ExpiryForgetsSilentNode "expiry-forgets-silent-node" {
        mistake: "TTL takes a node that does not answer for one that has served no consumer.",
        violates: "a healthy reader gets the record of each expired item",
        needs: "a wave of expired items just after the failure of a node from which a consumer has read",
        caught_by: Test("router"),
    }
    ExpiryWaitsForEver "expiry-waits-for-ever" {
        mistake: "TTL waits for a slow reader without a limit.",
        violates: "expired items are deleted",
        needs: "a reader that advances, but stays behind for hours",
        caught_by: Test("datanode"),
    }
    StreamFillsDisk "stream-fills-disk" {
        mistake: "A stream keeps the old images of deleted items although the disk is nearly full.",
        violates: "deletes succeed on nearly full disks",
        needs: "nearly full disks on all nodes, and deletes in a table whose stream has old images",
        caught_by: Soak("full-streams"),
    }
    StuckNodeLeads "stuck-node-leads" {
        mistake: "A node whose process is stuck keeps its leaders.",
        violates: "a half-broken node costs no more than that node",
        needs: "a hung read on a leader",
        caught_by: Test("datanode"),
    }
    IdleShardsStay "idle-shards-stay" {
        mistake: "A sick leader appends no entry, so no follower can show that it would do better.",
        violates: "a sick node gives up all its shards",
        needs: "a sick disk on the leader of a shard that is only read",
        caught_by: Ci("sick-disks", "sick-node-steps-aside"),
    }
    StallsForgotten "stalls-forgotten" {
        mistake: "A node is fit to lead as soon as a stall has ended.",
        violates: "a sick node gives up all its shards",
        needs: "a disk that hangs again and again on a preferred leader",
        caught_by: Ci("sick-disks", "sick-node-steps-aside"),
    }
    StalledReadsUnnoticed "stalled-reads-unnoticed" {
        mistake: "Only writes that make no progress count as a stall.",
        violates: "a sick node gives up all its shards",
        needs: "a sick disk on a node that gets only reads",
        caught_by: Test("datanode"),
    }
    WorkerStallsAlone "worker-stalls-alone" {
        mistake: "A worker ignores that another worker of its node is stalled.",
        violates: "a sick node gives up all its shards",
        needs: "a sick disk, and a worker whose shards are idle",
        caught_by: Test("datanode"),
    }
    SickLeadersCircle "sick-leaders-circle" {
        mistake: "A leader whose reads stall always hands over at once to a node on probation.",
        violates: "when all nodes are sick, each shard keeps its leader",
        needs: "disks that all read slowly",
        caught_by: Test("datanode"),
    }
    FirstStallWaits "first-stall-waits" {
        mistake: "A stalled leader waits before its first transfer to a node on probation.",
        violates: "a node on probation takes over from a stalled leader",
        needs: "a stall soon after an election, and followers that are all on probation",
        caught_by: Test("datanode"),
    }
    StalledNodeUnprobed "stalled-node-unprobed" {
        mistake: "After its probation, a node gets an idle shard back without a test of its disk.",
        violates: "a sick node gives up all its shards",
        needs: "a disk that stays slow on the preferred leader of a shard that is only read",
        caught_by: Test("datanode"),
    }
    TrialOfOneRound "trial-of-one-round" {
        mistake: "A sick leader trusts a follower that has stored one entry in time.",
        violates: "when all nodes are sick, each shard keeps its leader",
        needs: "slow logs that are quick after a rest",
        caught_by: Test("datanode"),
    }
    SuccessorUntried "successor-untried" {
        mistake: "A sick leader believes an idle follower that its disk works.",
        violates: "when all nodes are sick, each shard keeps its leader",
        needs: "logs that are all too slow for an election",
        caught_by: Test("datanode"),
    }
    SuccessorWithoutVotes "successor-without-votes" {
        mistake: "A sick leader hands over although no majority can store a vote.",
        violates: "when all nodes are sick, each shard keeps its leader",
        needs: "hung logs on the leader and on one follower",
        caught_by: Test("datanode"),
    }
    LateRoundCounts "late-round-counts" {
        mistake: "The watchdog counts rounds in which its process was paused or starved.",
        violates: "the watchdog acts only on a standstill",
        needs: "a process that gets hardly any CPU time",
        caught_by: Test("watchdog"),
    }
    ExitWithoutMajority "exit-without-majority" {
        mistake: "A stuck node exits although its shards need its vote.",
        violates: "the watchdog stops no shard",
        needs: "a stuck node beside a dead one",
        caught_by: Test("watchdog"),
    }
    ExitWithoutRestart "exit-without-restart" {
        mistake: "A stuck process exits although it could not start again.",
        violates: "the watchdog stops no shard",
        needs: "a stuck process while ZooKeeper is down",
        caught_by: Test("watchdog"),
    }
    WrongClockLeads "wrong-clock-leads" {
        mistake: "A node keeps its leaderships although other nodes contradict its clock.",
        violates: "a put succeeds within five seconds while a majority is healthy",
        needs: "a node that leads and whose clock is set back",
        caught_by: Soak("wrong-clock"),
    }
    PausedReplicaAnswers "paused-replica-answers" {
        mistake: "A process that was paused answers eventual reads from what it had before.",
        violates: "eventual reads are at most seconds old while a majority is healthy",
        needs: "a pause of many seconds, and eventual reads right after it",
        caught_by: Test("datanode"),
        seen_in: "seen here",
    }
    SupersededWait "superseded-wait" {
        mistake: "Who waits for an entry that can't be committed any more is answered only when another one comes up in its place.",
        violates: "at rest nothing is in flight",
        needs: "deposed leaders with many entries that no other replica has, and shards that fall silent then",
        caught_by: Test("datanode"),
    }
    SnapshotAgainAtOnce "snapshot-again-at-once" {
        mistake: "A snapshot that a follower did not take is sent again at once, for as long as it takes none.",
        violates: "the bytes that a node sends are bounded",
        needs: "a follower that needs a snapshot and has no room for it",
        caught_by: Test("datanode"),
    }
    SnapshotLeavesTerm "snapshot-leaves-term" {
        mistake: "A snapshot is installed whose last entry is of a later term than the follower has ever entered, and the term stays.",
        violates: "no replica stops without a reason",
        needs: "snapshots of deposed leaders, and a power cut right after one was installed",
        caught_by: Test("raft"),
        seen_in: "seen here",
    }
    BehindReplicaAnswers "behind-replica-answers" {
        mistake: "A replica answers eventual reads although it knows that its data is old.",
        violates: "eventual reads are at most seconds old while a majority is healthy",
        needs: "a node that was away or applies slowly, and eventual reads",
        caught_by: Test("datanode"),
    }

    // The data node.
    AnswersForAnotherNode "answers-for-another-node" {
        mistake: "A data node answers calls that are meant for another node.",
        violates: "an answer comes from the node that was asked",
        needs: "a host name that still leads to an address which another node has taken",
        caught_by: Test("rpc"),
    }
    AnswersByIndex "answers-by-index" {
        mistake: "Who waits for an entry gets the answer of whatever was committed at its index, of whatever term.",
        violates: "confirmed writes are lost; versions don't fit",
        needs: "deposed leaders with writes that no other replica has, and clients that wait long enough",
        caught_by: Soak("figure-8"),
        seen_in: "seen here",
    }
    ConsistentReadAnywhere "consistent-read-anywhere" {
        mistake: "Any replica answers a consistent read from what it has applied, without waiting for the read index.",
        violates: "linearizability",
        needs: "routers that don't know the leader, or know a deposed one",
        caught_by: Soak("compaction"),
    }
    ConsistentQuerySkipsWorker "consistent-query-skips-worker" {
        mistake: "The thread that receives a consistent query answers it, as it does an eventual one.",
        violates: "linearizability",
        needs: "a consistent query at a follower or a deposed leader",
        caught_by: Test("datanode"),
    }
    OldReplicaAnswersQuery "old-replica-answers-query" {
        mistake: "A replica that is behind, or was paused, answers an eventual query.",
        violates: "eventual reads go to a current replica if there is one",
        needs: "a query at a replica that is cut off",
        caught_by: Test("datanode"),
    }
    DeposedLeaderDenies "deposed-leader-denies" {
        mistake: "A leader that steps down says of the writes in its log that they certainly won't be applied.",
        violates: "what was reported as not applied is seen",
        needs: "changes of leaders under load, and deadlines that pass before a retry gets through",
        caught_by: Soak("compaction"),
    }
    AbsenceDestroys "absence-destroys" {
        mistake: "A replica whose table is not listed is destroyed without a tombstone.",
        violates: "a table is not served again after its record was put back",
        needs: "a coordination store that is restored from a backup, replaced, or read at a server that lags",
        caught_by: Soak("old-backup"),
    }
    PlanBeyondScope "plan-beyond-scope" {
        mistake: "A node compares all listed tables with the replicas of only the changed ones.",
        violates: "a replica is created once",
        needs: "a change of one table while another one exists",
        caught_by: Test("datanode"),
    }
    OrphanDeletedUnasked "orphan-deleted-unasked" {
        mistake: "An index table that no listed table names is deleted, although the nodes hold its owner.",
        violates: "no intact index is built again",
        needs: "a coordination store that loses a table with a global index",
        caught_by: Soak("lost-features"),
    }
    OlderSettingsRecorded "older-settings-recorded" {
        mistake: "A data node records a table's settings, although it has seen newer ones.",
        violates: "a restore changes nothing that users set",
        needs: "a coordination store that is restored from before a change of protection or tags",
        caught_by: Test("datanode"),
    }
    DestroyedReplicaRebuilt "destroyed-replica-rebuilt" {
        mistake: "A replica that was destroyed is made again, empty, by what comes late.",
        violates: "at rest, no replica without a table",
        needs: "deletions, while watches reach data nodes late",
        caught_by: Soak("tables"),
        seen_in: "TiKV #1262, CockroachDB #21771",
    }

    LogNotForgotten "log-not-forgotten" {
        mistake: "A destroyed replica's entries stay in the node's log.",
        violates: "at rest, no group in a log without a replica",
        needs: "a deletion",
        caught_by: Soak("tables"),
    }

    // The network between router and node.
    AnswersByOrder "answers-by-order" {
        mistake: "The answers of a stream are matched to its requests by their order instead of their numbers.",
        violates: "linearizability: reads see values of other keys",
        needs: "several requests in flight to one node",
        caught_by: Soak("compaction"),
    }

    // The router.
    RouterDenies "router-denies" {
        mistake: "A write whose answer was lost is reported as certainly not applied.",
        violates: "what was reported as not applied is seen",
        needs: "connections that break under load, and a shard without a leader until the deadline",
        caught_by: Ci("elections", "eventual-reads"),
    }
    FirstAttemptForgotten "first-attempt-forgotten" {
        mistake: "A write that continues alone forgets the attempt that it has shared with others.",
        violates: "what was reported as not applied is seen",
        needs: "an unknown outcome of the first attempt, and a refusal of the next",
        caught_by: Test("router"),
    }
    FreshIdentityPerCall "fresh-identity-per-call" {
        mistake: "A write that a client sends again gets another identity than the first time.",
        violates: "linearizability; one version per write",
        needs: "lost or late answers between client and router, so that writes are sent again",
        caught_by: Soak("everything"),
        seen_in: "TiDB 2.1.7 (Jepsen)",
    }
    AbsenceFromCache "absence-from-cache" {
        mistake: "A router says that a table doesn't exist because it hasn't heard of it yet.",
        violates: "a table that was created through one router is usable through another at once",
        needs: "several routers, and watches that take their time",
        caught_by: Soak("tables"),
    }
    DeleteAnsweredEarly "delete-answered-early" {
        mistake: "The deletion of a table is confirmed once it is decided, before anybody has heard of it.",
        violates: "a table is unreachable from every router once its deletion was confirmed",
        needs: "several routers, and operations on a table that is being deleted",
        caught_by: Ci("tables", "tables-as-confirmed"),
        seen_in: "TiDB, YugabyteDB (Jepsen)",
    }
    AvailableWithoutLeaders "available-without-leaders" {
        mistake: "A new table becomes available before each of its shards has had a leader.",
        violates: "what is available has had a leader in each shard",
        needs: "a table that is created",
        caught_by: Soak("compaction"),
    }
    TombstonesForgotten "tombstones-forgotten" {
        mistake: "A table is removed without a tombstone for the nodes that have not confirmed.",
        violates: "at rest, no replica without a table",
        needs: "a data node that is down while a table is deleted",
        caught_by: Ci("tables", "no-orphans"),
    }

    SealGivenUp "seal-given-up" {
        mistake: "A shard that can't be sealed for some time passes for one that serves no client.",
        violates: "a table is unreachable from every router once its deletion was confirmed",
        needs: "a router and a majority of a shard's nodes that are cut off from the coordination store and from the controller",
        caught_by: Soak("churn"),
    }
    SealSkipped "seal-skipped" {
        mistake: "A table's replicas are destroyed without a seal in the logs of its shards.",
        violates: "a table is unreachable from every router once its deletion was confirmed",
        needs: "routers and data nodes that hear of the deletion late, and still reach each other",
        caught_by: Soak("churn"),
    }
    FailurePassesForDone "failure-passes-for-done" {
        mistake: "A node that was asked to destroy its replicas and could not counts as one that has.",
        violates: "at rest, no replica without a table",
        needs: "data nodes that are live and can't be reached, or fail, during a deletion",
        caught_by: Soak("tables"),
    }
    ReconnectUnread "reconnect-unread" {
        mistake: "After a reconnect a router believes in its watches instead of reading again.",
        violates: "a table is unreachable from every router once its deletion was confirmed; it serves again",
        needs: "connections to the coordination store that break for less than a session, while tables change",
        caught_by: Soak("old-caches"),
        seen_in: "zookeeper-client 0.11.2",
    }

    // Transactions.
    PrepareBeforeLedger "prepare-before-ledger" {
        mistake: "A transaction is prepared before its entry in the ledger is confirmed.",
        violates: "strict serializability; at rest, no intents",
        needs: "writes to the coordination store that land late or never, and routers that fall",
        caught_by: Soak("transactions"),
    }
    DecisionBeforeLedger "decision-before-ledger" {
        mistake: "Shards hear of a decision before it stands in the ledger.",
        violates: "all or nothing; strict serializability",
        needs: "routers that fall, or lose their session, while they decide",
        caught_by: Soak("transactions"),
    }
    DecisionUnchecked "decision-unchecked" {
        mistake: "A decision is written to the ledger whatever version the entry has, so that a transaction is decided twice.",
        violates: "all or nothing; a decision never changes",
        needs: "a router that is slow or cut off while others take its transactions over",
        caught_by: Ci("impatient", "decided-once"),
    }
    OneMultiInFlight "one-multi-in-flight" {
        mistake: "A router sends one request at a time to the ledger, however distant it is.",
        violates: "concurrent transactions take as many round trips as a lone one",
        needs: "concurrent transactions, and a distant ZooKeeper",
        caught_by: Test("coordination"),
    }
    SuccessBeforeApplied "success-before-applied" {
        mistake: "A transaction is reported as done once it is decided, before every shard has applied it.",
        violates: "strict serializability: consistent reads after the answer",
        needs: "shards that are slow to be reached after a decision",
        caught_by: Soak("transactions"),
    }
    EntryRemovedEarly "entry-removed-early" {
        mistake: "A transaction's entry goes from the ledger before every shard has applied its decision.",
        violates: "all or nothing",
        needs: "a router that falls, and a shard that can't be reached, just after a decision",
        caught_by: Test("txn"),
    }
    TokenForgotten "token-forgotten" {
        mistake: "A transaction with a client's token leaves no trace of the token.",
        violates: "a transaction that is sent again takes effect once",
        needs: "lost answers between client and router, so that transactions with tokens are sent again",
        caught_by: Ci("items", "tokens-hold"),
    }
    RecoveryCommitsPending "recovery-commits-pending" {
        mistake: "Recovery commits a pending transaction without knowing that every shard has prepared it.",
        violates: "all or nothing; strict serializability",
        needs: "routers that fall between the first prepare and the decision",
        caught_by: Soak("transactions"),
    }
    MissingTakenForCancelled "missing-taken-for-cancelled" {
        mistake: "An intent whose transaction is not in the ledger is dropped, without asking the other participants.",
        violates: "all or nothing; a decision never changes",
        needs: "a coordination store that is restored or replaced while transactions are applied",
        caught_by: Ci("lost-entries", "decided-once"),
    }
    PendingCancelledUnasked "pending-cancelled-unasked" {
        mistake: "A pending entry of a dead coordinator is cancelled, without asking the participants.",
        violates: "all or nothing; a decision never changes",
        needs: "a coordination store that is restored while transactions are applied",
        caught_by: Soak("restored-entries"),
    }
    KeptCommitsUnused "kept-commits-unused" {
        mistake: "A recovery waits for an operator whenever a shard has forgotten a prepared transaction.",
        violates: "no outage needs an operator's decision",
        needs: "a coordinator that dies during a long outage of ZooKeeper",
        caught_by: Ci("long-outage", "serves-again"),
    }
    CommitReleasedEarly "commit-released-early" {
        mistake: "A shard drops a commit that another participant still has prepared.",
        violates: "a transaction is applied completely or not at all",
        needs: "a participant that gets its commit seconds late",
        caught_by: Ci("backup-races", "decided-once"),
    }
    ForgottenTakenForCancelled "forgotten-taken-for-cancelled" {
        mistake: "A transaction without a decision in the ledger is cancelled, although a participant has forgotten it.",
        violates: "all or nothing; a decision never changes",
        needs: "a coordination store that is restored minutes after a transaction was half applied",
        caught_by: Test("txn"),
    }
    TimestampWithoutLead "timestamp-without-lead" {
        mistake: "A timestamp for a distant shard is drawn like one for a near shard.",
        violates: "an operation takes no more round trips than it needs",
        needs: "transactions on new items beside deletes in a distant shard",
        caught_by: Ci("round-trips", "round-trips"),
    }
    LeadStaysInClock "lead-stays-in-clock" {
        mistake: "Later transactions inherit the lead of a timestamp for a distant shard.",
        violates: "with exact clocks, a restore has no later write without an earlier transaction",
        needs: "a near transaction right after a distant one",
        caught_by: Test("txn"),
    }
    CommitBeforeTimestamp "commit-before-timestamp" {
        mistake: "A transaction commits before the lead of its timestamp has passed.",
        violates: "with exact clocks, a restore has no later write without an earlier transaction",
        needs: "a leader that is nearer than the router believes",
        caught_by: Test("router"),
    }
    SecondRoundSkipped "second-round-skipped" {
        mistake: "A transaction's reads are believed after one round.",
        violates: "strict serializability: sums over several keys",
        needs: "transactions that write while others read",
        caught_by: Soak("bank"),
    }
    OneRoundDespiteLock "one-round-despite-lock" {
        mistake: "A read of keys in one shard ignores their locks.",
        violates: "strict serializability",
        needs: "a transaction that another shard has applied, and this one has not",
        caught_by: Test("txn"),
    }
    SecondRoundAcceptsLocks "second-round-accepts-locks" {
        mistake: "A round of reads is believed although a transaction is prepared on one of the keys.",
        violates: "strict serializability: sums over several keys",
        needs: "transactions that are applied on one shard earlier than on another while others read",
        caught_by: Soak("bank"),
    }

    // ZooKeeper and the metadata in it.
    CreationUnfenced "creation-unfenced" {
        mistake: "A table is created without a check that no table was removed since the attempt began.",
        violates: "a table whose deletion was decided never comes back",
        needs: "writes to the coordination store that land late, and a deletion meanwhile",
        caught_by: Soak("churn"),
        seen_in: "zookeeper-client 0.11.2: a write that timed out lands later",
    }
    ClusterNotMoved "cluster-not-moved" {
        mistake: "The removal of a table leaves the version of the cluster as it was, which a late creation checks.",
        violates: "a table whose deletion was decided never comes back",
        needs: "writes to the coordination store that land late, and a deletion meanwhile",
        caught_by: Soak("churn"),
    }
    NameLeftBehind "name-left-behind" {
        mistake: "A table is removed and its name stays taken.",
        violates: "at rest, no residue in the coordination store",
        needs: "a deletion",
        caught_by: Soak("tables"),
    }
    VersionUnchecked "version-unchecked" {
        mistake: "A table's state is written without a look at the version that was read, so that a late controller takes a deletion back.",
        violates: "a table whose deletion was decided never comes back",
        needs: "a deletion that races the creation",
        caught_by: Soak("churn"),
        seen_in: "TiDB, YugabyteDB (Jepsen)",
    }

    RelistUnfenced "relist-unfenced" {
        mistake: "A lost table is listed again without a check that it was not deleted since its nodes were asked.",
        violates: "a table whose deletion was decided never comes back",
        needs: "a table that is listed again and deleted, and writes to ZooKeeper that land late",
        caught_by: Test("coordination"),
    }
    VanishedIsDeleted "vanished-is-deleted" {
        mistake: "A router takes a table that vanishes from ZooKeeper for a deleted one.",
        violates: "no existing table is reported missing",
        needs: "ZooKeeper loses a table",
        caught_by: Ci("old-backup", "never-missing"),
    }
    HeldNameTaken "held-name-taken" {
        mistake: "A new table gets the name of a lost one that may return.",
        violates: "no existing table is reported missing",
        needs: "a creation while ZooKeeper has lost the table",
        caught_by: Ci("old-backup", "never-missing"),
    }
    NodesTablesIgnored "nodes-tables-ignored" {
        mistake: "A router ignores the tables that data nodes have and ZooKeeper lacks.",
        violates: "no existing table is reported missing",
        needs: "ZooKeeper loses a table while no router runs",
        caught_by: Test("router"),
    }
    AliveIsForgotten "alive-is-forgotten" {
        mistake: "A data node is forgotten without a look whether it is alive.",
        violates: "only nodes that are not alive are forgotten",
        needs: "an operator who is mistaken",
        caught_by: Soak("operators"),
    }

    // Indexes, streams and expiry.
    OldEntryStays "old-entry-stays" {
        mistake: "A global index keeps an item's old entry when the item's index key changes.",
        violates: "an index equals its table once writes have stopped",
        needs: "updates of index keys",
        caught_by: Ci("indexes", "indexes-follow"),
    }
    OldLocalEntryStays "old-local-entry-stays" {
        mistake: "A local index keeps an item's old entry when the item's index key changes.",
        violates: "an index equals its table once writes have stopped",
        needs: "updates of index keys",
        caught_by: Clients("indexes", "index-equals-table"),
    }
    BackfillOvertakesChanges "backfill-overtakes-changes" {
        mistake: "A backfill moves the cursors of an index past changes that it lacks.",
        violates: "an index equals its table once writes have stopped",
        needs: "an index that is created on a table with items",
        caught_by: Ci("indexes", "index-has-old-items"),
    }
    BackfillOutlivesSplit "backfill-outlives-split" {
        mistake: "An index accepts a late page of a backfill after the changes of an upper child.",
        violates: "an index equals its table once writes have stopped",
        needs: "a page that is delayed until after a split",
        caught_by: Test("shard"),
    }
    BackfillEndsEarly "backfill-ends-early" {
        mistake: "A backfill counts as complete after its first step.",
        violates: "an index equals its table once writes have stopped",
        needs: "an index that is created on a table with items",
        caught_by: Clients("indexes", "index-has-old-items"),
    }
    BackfillNotRequired "backfill-not-required" {
        mistake: "A replica of an index table answers eventual reads although it has missed the backfill.",
        violates: "an index that answers has the items that are older than it",
        needs: "a replica that is cut off or slow while an index is filled, and then an eventual read from it",
        caught_by: Soak("indexes"),
    }
    SearchTrustsFailedBounds "search-trusts-failed-bounds" {
        mistake: "A search keeps its usual margin after the costs that it has read suggest a shared error.",
        violates: "a search finds the nearest items",
        needs: "many vectors with one direction",
        caught_by: Test("shard"),
    }
    SearchIgnoresMark "search-ignores-mark" {
        mistake: "A replica of a vector index answers searches although it has missed the backfill.",
        violates: "a search has no partial result",
        needs: "a search on a replica without the index's mark",
        caught_by: Test("datanode"),
    }
    CodesOutliveSnapshot "codes-outlive-snapshot" {
        mistake: "A replica keeps the codes of its vectors when it installs a snapshot.",
        violates: "a search finds the nearest entries",
        needs: "searches before and after a snapshot",
        caught_by: Test("shard"),
    }
    BadVectorAccepted "bad-vector-accepted" {
        mistake: "A shard writes an item that does not fit a vector index.",
        violates: "a confirmed vector can be found",
        needs: "a bad vector that the router can't see, as in the result of an update",
        caught_by: Test("shard"),
    }
    StaleCode "stale-code" {
        mistake: "A replica does not update its codes for the vectors that were put since their build.",
        violates: "a search finds the nearest entries",
        needs: "a put between two searches on one replica",
        caught_by: Ci("indexes", "search-finds-nearest"),
    }
    CursorIgnored "cursor-ignored" {
        mistake: "An index applies changes again that are before its cursor.",
        violates: "an index equals its table once writes have stopped",
        needs: "changes that arrive late, after newer ones",
        caught_by: Soak("indexes"),
    }
    CursorMovesBack "cursor-moves-back" {
        mistake: "Changes that arrive late set an index's cursor back.",
        violates: "cursors never move backwards",
        needs: "changes that arrive late, after newer ones",
        caught_by: Ci("indexes", "indexes-follow"),
    }
    CursorsNotInSnapshot "cursors-not-in-snapshot" {
        mistake: "A snapshot lacks the cursors of an index.",
        violates: "replicas are equal",
        needs: "a replica of an index that needs a snapshot",
        caught_by: Soak("indexes"),
    }
    RecordsOutliveSnapshot "records-outlive-snapshot" {
        mistake: "A replica keeps its cached cursors and progress when it installs a snapshot.",
        violates: "replicas are equal",
        needs: "writes to an index before and after a snapshot",
        caught_by: Test("shard"),
    }
    ResetAgesChanges "reset-ages-changes" {
        mistake: "Changes count as old because a leader that is behind has set the shard's clock back.",
        violates: "a stream has exactly the changes of the items",
        needs: "a leader that is a day behind for minutes, and a late command to trim",
        caught_by: Test("shard"),
    }
    TrimmedByClock "trimmed-by-clock" {
        mistake: "Changes are trimmed by their age alone, although a stream or an index needs them.",
        violates: "a stream has exactly the changes of the items",
        needs: "a reader or an index that is behind",
        caught_by: Clients("indexes", "stream-is-exact"),
    }
    OutageThrottles "outage-throttles" {
        mistake: "Writes are throttled whenever an index is 30 s behind, also if it is unavailable.",
        violates: "writes go on",
        needs: "a long outage of a shard of an index",
        caught_by: Soak("index-outage"),
    }
    UnchangedItemLogged "unchanged-item-logged" {
        mistake: "A write that changes nothing appears in the stream.",
        violates: "a stream has exactly the changes of the items",
        needs: "a write of the same item",
        caught_by: Ci("indexes", "stream-is-exact"),
    }
    ExpiryUnchecked "expiry-unchecked" {
        mistake: "An item is deleted because it had expired when the leader read it, although it was renewed since.",
        violates: "an item is never deleted before it expires",
        needs: "an item that is renewed while its deletion is on its way",
        caught_by: Ci("expiry", "never-expires-early"),
    }
    ClocksUnasked "clocks-unasked" {
        mistake: "A leader deletes expired items by its own clock alone.",
        violates: "an item is never deleted before it expires",
        needs: "a leader whose clock is ahead",
        caught_by: Ci("expiry", "never-expires-early"),
    }

    // Backups.
    CutByShardClock "cut-by-shard-clock" {
        mistake: "A change is logged with the shard's clock instead of its item's timestamp.",
        violates: "a restore has exactly the writes up to its time",
        needs: "transactions over shards whose clocks differ",
        caught_by: Ci("backup-races", "restore-is-a-cut"),
    }
    TimestampPerItem "timestamp-per-item" {
        mistake: "Each item of a one-shard transaction gets its own timestamp.",
        violates: "a restore has exactly the writes up to its time",
        needs: "a one-shard transaction with an item whose timestamp is ahead",
        caught_by: Soak("backup-races"),
    }
    HighestIgnoresPrepared "highest-ignores-prepared" {
        mistake: "A shard's highest timestamp leaves out prepared transactions.",
        violates: "a restore has exactly the writes up to its time",
        needs: "a transaction that is committed in one shard and prepared in another when an archive begins",
        caught_by: Soak("backup-races"),
    }
    CopyBeforeResolved "copy-before-resolved" {
        mistake: "A backup copies the items before its time is resolved.",
        violates: "a restore has exactly the writes up to its time",
        needs: "a transaction that stays prepared while a backup begins",
        caught_by: Soak("backup-races"),
    }
    CopyValidFromItsStart "copy-valid-from-its-start" {
        mistake: "A continuous archive offers the times at which its copy was still running.",
        violates: "a restore has exactly the writes up to its time",
        needs: "writes during a copy",
        caught_by: Soak("backup-races"),
    }
    UndoForwards "undo-forwards" {
        mistake: "A restore undoes the changes after a backup's time oldest first.",
        violates: "a restore has exactly the writes up to its time",
        needs: "two writes to one key during a backup",
        caught_by: Soak("backup-races"),
    }
    BackfillUndone "backfill-undone" {
        mistake: "The copies of an index's backfill count as changes of an archive.",
        violates: "a restore has exactly the writes up to its time",
        needs: "an index that is created during a backup",
        caught_by: Soak("backup-races"),
    }
    DuplicateFileReplayed "duplicate-file-replayed" {
        mistake: "A restore repeats the changes that two controllers have both written.",
        violates: "a restore has exactly the writes up to its time",
        needs: "two controllers at once",
        caught_by: Soak("backup-races"),
    }
    BulkMissesOwnWrites "bulk-misses-own-writes" {
        mistake: "A load takes a key for new although its own batch has written it.",
        violates: "a shard's counters and content hash fit its items",
        needs: "two writes of a new key in one batch",
        caught_by: Test("shard"),
    }
    LoadSortedAcrossCommands "load-sorted-across-commands" {
        mistake: "A router sorts the writes of a load by key before it divides them into commands.",
        violates: "a restore has exactly the writes up to its time",
        needs: "more than one command for a shard from one file",
        caught_by: Test("router"),
    }
    PartSkipsSharedFile "part-skips-shared-file" {
        mistake: "A part of a restore skips the file that it shares with the part before it.",
        violates: "a restore has exactly the writes up to its time",
        needs: "a copy of several files",
        caught_by: Test("backup"),
    }
    OversizedFileWritten "oversized-file-written" {
        mistake: "A writer stores a file that is larger than its reader takes.",
        violates: "each file in the backup store can be read",
        needs: "a file of more than 128 MiB",
        caught_by: Test("backup"),
    }
    GcTrustsOutline "gc-trusts-outline" {
        mistake: "A clean-up deletes on the word of a large manifest whose checksum it has not read.",
        violates: "a restore has exactly the writes up to its time",
        needs: "a damaged manifest of a large copy",
        caught_by: Test("backup"),
    }
    LoadIgnoresCursor "load-ignores-cursor" {
        mistake: "A shard applies the writes of a restore again.",
        violates: "a restore has exactly the writes up to its time",
        needs: "late or doubled requests during a restore",
        caught_by: Soak("backup-races"),
    }
    ArchiveSurvivesRecovery "archive-survives-recovery" {
        mistake: "A recovered shard continues the archives of its predecessor.",
        violates: "a restore has exactly the writes up to its time",
        needs: "recover-shard",
        caught_by: Soak("recovered-archives"),
    }
    ArchiveSurvivesReset "archive-survives-reset" {
        mistake: "A shard continues its archives after its clock was set back.",
        violates: "a restore has exactly the writes up to its time",
        needs: "clocks that were far ahead",
        caught_by: Soak("backup-clocks"),
    }
    RemovedArchiveReturns "removed-archive-returns" {
        mistake: "A shard continues an archive that it had dropped.",
        violates: "a restore has exactly the writes up to its time",
        needs: "a ZooKeeper that is restored after an archive was removed, and a router that does not notice it",
        caught_by: Test("shard"),
    }
    ResolvedIgnoresPrepared "resolved-ignores-prepared" {
        mistake: "The resolved time passes a prepared transaction.",
        violates: "no change appears at or below a resolved time",
        needs: "a transaction that is prepared during a round",
        caught_by: Soak("backup-races"),
    }
    PrepareBelowClosed "prepare-below-closed" {
        mistake: "A shard accepts a prepare at or below its closed time.",
        violates: "no change appears at or below a resolved time",
        needs: "a prepare that is delayed across a round",
        caught_by: Ci("backup-races", "resolved-is-final"),
    }
    WriteBelowClosed "write-below-closed" {
        mistake: "A write gets a timestamp at or below the closed time.",
        violates: "no change appears at or below a resolved time",
        needs: "a leader whose clock is behind the controller's",
        caught_by: Soak("backup-races"),
    }
    ClosedNotInSnapshot "closed-not-in-snapshot" {
        mistake: "A replica that installs a snapshot forgets the closed time.",
        violates: "no change appears at or below a resolved time",
        needs: "a snapshot, and a leader whose clock is behind",
        caught_by: Soak("backups"),
    }
    ClosedTimeForgotten "closed-time-forgotten" {
        mistake: "A shard forgets its closed time when its last archive ends.",
        violates: "no transaction is restored in part",
        needs: "a prepare that arrives after one table's backup is complete, while another table's waits for it",
        caught_by: Test("shard"),
    }
    ResolvedDespiteUnread "resolved-despite-unread" {
        mistake: "A round names a resolved time although it has failed to read a shard's changes.",
        violates: "a restore has exactly the writes up to its time",
        needs: "a shard that answers a close, but not the read that follows",
        caught_by: Test("router"),
    }
    SourceEntersWithChanges "source-enters-with-changes" {
        mistake: "A round puts the first changes of an upper child into one file with its parent's.",
        violates: "a restore has exactly the writes up to its time",
        needs: "a key that is written before and after a split, between two rounds",
        caught_by: Test("router"),
    }
    UnknownSourceNoGap "unknown-source-no-gap" {
        mistake: "A restore accepts a change file that continues a source which it has not seen.",
        violates: "a restore has exactly the writes up to its time",
        needs: "the loss of the first change files after a split",
        caught_by: Test("backup"),
    }
    TimeBelowHighest "time-below-highest" {
        mistake: "A backup's time is the router's clock, although shards have higher timestamps.",
        violates: "a backup has the writes before its call, and none after its answer",
        needs: "a router whose clock is behind",
        caught_by: Soak("backup-races"),
    }
    AnswerBeforeClose "answer-before-close" {
        mistake: "CreateBackup answers before all shards are closed at the backup's time.",
        violates: "a backup has the writes before its call, and none after its answer",
        needs: "a shard whose clock is behind another's",
        caught_by: Ci("backup-races", "backup-brackets-call"),
    }
    SettleBeforeUpload "settle-before-upload" {
        mistake: "A round lets the shards trim changes before the backup store has them.",
        violates: "every offered time and backup can be restored",
        needs: "a backup store that fails",
        caught_by: Ci("backup-races", "offered-is-restorable"),
    }
    ForkUnnoticed "fork-unnoticed" {
        mistake: "A round does not check the files that others have added to its archive.",
        violates: "an archive has the history of one cluster",
        needs: "a copy of the cluster with the same backup store",
        caught_by: Ci("forks", "one-history"),
    }
    RecoveryLooksLikeFork "recovery-looks-like-fork" {
        mistake: "A recovered shard that has missed a round makes the cluster take a new id.",
        violates: "the recovery of a shard ends only the archives of its table",
        needs: "a recovered shard that answers only when a round asks again",
        caught_by: Test("router"),
    }
    StampIgnored "stamp-ignored" {
        mistake: "A backup counts as a table's own if the table had one with the same number.",
        violates: "a restore takes no backup of a copy of the cluster",
        needs: "a copy of the cluster that begins a backup in the same second",
        caught_by: Test("backup"),
    }
    UnknownAuthorTrusted "unknown-author-trusted" {
        mistake: "A backup that is newer than the catalogue always counts as the cluster's own.",
        violates: "a restore takes no backup of a copy of the cluster",
        needs: "a copy of the cluster that backs a table up, and stops before it has written a catalogue",
        caught_by: Test("backup"),
    }
    HistoryNotCatalogued "history-not-catalogued" {
        mistake: "The catalogue does not name a table's running history.",
        violates: "a restore of everything takes each table's newest state",
        needs: "a history that begins in the minute after ZooKeeper has lost data",
        caught_by: Test("backup"),
    }
    LostTakenForDeleted "lost-taken-for-deleted" {
        mistake: "The catalogue drops the tables and triggers that ZooKeeper has lost.",
        violates: "a restore brings back all that was not deleted",
        needs: "a ZooKeeper that has lost data",
        caught_by: Test("backup"),
    }
    OldSurvivorPasses "old-survivor-passes" {
        mistake: "The comparison before a recovery overlooks that a history has later changes.",
        violates: "a recovery never silently keeps less than the backup store has",
        needs: "a lost majority, and a survivor that was behind",
        caught_by: Test("backup"),
    }
    FormerIdForgotten "former-id-forgotten" {
        mistake: "Tables under a cluster's former id count as those of another cluster.",
        violates: "a restore that leaves a table out says so",
        needs: "a ZooKeeper that has lost its last changes, and a backup that it does not know",
        caught_by: Test("backup"),
    }
    ForkRestored "fork-restored" {
        mistake: "A restore reads on although two copies of a cluster have written the archive.",
        violates: "an archive has the history of one cluster",
        needs: "two copies of a cluster that write at the same moment",
        caught_by: Test("backup"),
    }
    LastWritesLost "last-writes-lost" {
        mistake: "A deletion ends the table's archive without a round after the seal.",
        violates: "a deleted table comes back with every confirmed write",
        needs: "writes during DeleteTable",
        caught_by: Ci("last-writes", "deletion-keeps-writes"),
    }
    DeadRouterKeepsShare "dead-router-keeps-share" {
        mistake: "Routers go on counting a router whose session has ended when they divide the work.",
        violates: "every archive reaches the present, and every backup and restore ends",
        needs: "a router that ends while another one lives on",
        caught_by: Ci("hand-overs", "comes-to-rest"),
    }
    ShareIgnoresAbilities "share-ignores-abilities" {
        mistake: "A router gets work although it lacks the backup store or the bucket, or has another one.",
        violates: "an import equals its files, and every archive reaches the present",
        needs: "routers with different settings",
        caught_by: Test("router"),
    }
    FilesStoredOutOfOrder "files-stored-out-of-order" {
        mistake: "A round stores its files in another order than it has read them.",
        violates: "every offered time and backup can be restored",
        needs: "a round with several files",
        caught_by: Test("router"),
    }
    CopySkipsOverflow "copy-skips-overflow" {
        mistake: "A copy goes on with the next range of hashes although one has more items.",
        violates: "every offered time and backup can be restored",
        needs: "partitions of different sizes",
        caught_by: Test("router"),
    }
    GcByFileNumber "gc-by-file-number" {
        mistake: "Garbage collection deletes the change files whose numbers precede the kept copy.",
        violates: "every offered time and backup can be restored",
        needs: "two routers that advance differently",
        caught_by: Test("backup"),
    }
    LockedIsDamage "locked-is-damage" {
        mistake: "A file with an unknown key or a later format counts as damaged.",
        violates: "a file that can't be read ends no archive",
        needs: "a missing key",
        caught_by: Test("backup"),
    }
    LockedManifestAbsent "locked-manifest-absent" {
        mistake: "A clean-up goes on although a manifest is locked.",
        violates: "a locked file stays, with all that it may need",
        needs: "a missing key",
        caught_by: Test("backup"),
    }
    WrittenArchiveRemoved "written-archive-removed" {
        mistake: "An operator can delete an archive by its path while another cluster writes it.",
        violates: "a deletion by path takes nothing that a cluster still writes",
        needs: "two clusters with one store",
        caught_by: Test("backup"),
    }
    OwnHistoryRemoved "own-history-removed" {
        mistake: "A deletion by path does not ask whether a table of the cluster has the history.",
        violates: "a deletion by path takes nothing that a cluster still writes",
        needs: "an operator who names a running history",
        caught_by: Test("router"),
    }
    NoAssociatedData "no-associated-data" {
        mistake: "The encryption of a file does not cover its folder.",
        violates: "a restore returns no forged items",
        needs: "a change file from another archive",
        caught_by: Test("backup"),
    }
    SignatureWithoutPath "signature-without-path" {
        mistake: "The signature of a JSON file does not cover its path.",
        violates: "a restore returns no forged items",
        needs: "a file from another archive",
        caught_by: Test("backup"),
    }
    PlainWriteWithoutKey "plain-write-without-key" {
        mistake: "A router without the active key writes plain files.",
        violates: "no item is readable in the store",
        needs: "a missing key",
        caught_by: Test("backup"),
    }
    PlainFileRestored "plain-file-restored" {
        mistake: "A restore takes plain files for any time.",
        violates: "a restore returns no forged items",
        needs: "a plain file in place of an encrypted one",
        caught_by: Test("backup"),
    }
    RestoreTrustsChoice "restore-trusts-choice" {
        mistake: "A restore does not compare its time with the signed files.",
        violates: "a restore returns no forged items",
        needs: "a file that is forged only during the call",
        caught_by: Test("backup"),
    }
    LockedChangesUnchecked "locked-changes-unchecked" {
        mistake: "A restore begins although it needs a locked change file.",
        violates: "a restore that needs a locked file is refused at the call",
        needs: "a missing key between two others",
        caught_by: Test("backup"),
    }
    LockedEndUnsaid "locked-end-unsaid" {
        mistake: "A restore passes a locked file in silence.",
        violates: "a restore names each locked file that may mark an earlier end of its history",
        needs: "a locked end, or a locked change file that leaves no gap",
        caught_by: Test("backup"),
    }
    LoaderPassesInSilence "loader-passes-in-silence" {
        mistake: "The router that loads a restore does not name a locked file that it has passed.",
        violates: "a restore names each locked file that may mark an earlier end of its history",
        needs: "a router with fewer keys than the one that took the call",
        caught_by: Test("backup"),
    }
    RestoreAwaitsAnyKey "restore-awaits-any-key" {
        mistake: "A restore that misses a change file waits for the key of any earlier locked one.",
        violates: "a restore that the call accepts never gets stuck",
        needs: "a missing change file, and a locked one before the copy",
        caught_by: Test("backup"),
    }
    OldStateTakenForLatest "old-state-taken-for-latest" {
        mistake: "The last readable time of a history counts as its latest state.",
        violates: "only an explicit time restores a history whose newest files are locked",
        needs: "an older file of keys",
        caught_by: Test("backup"),
    }
    FormerKeyReturns "former-key-returns" {
        mistake: "A former backup key becomes active again.",
        violates: "a leaked key encrypts nothing after a rotation",
        needs: "an old file on all routers",
        caught_by: Test("router"),
    }
    StrayKeyActivated "stray-key-activated" {
        mistake: "A backup key becomes active although its file lacks the active one.",
        violates: "each offered time can be restored",
        needs: "a wrong file on all routers",
        caught_by: Test("router"),
    }
    RoundWithOldKey "round-with-old-key" {
        mistake: "A round does not confirm its key with ZooKeeper.",
        violates: "later restores need no plain file and no former key",
        needs: "a router that has not heard of a new key",
        caught_by: Test("router"),
    }
    RoundSignsClaims "round-signs-claims" {
        mistake: "A round repeats the positions and the time of a plain file in an encrypted one.",
        violates: "a restore returns no forged items",
        needs: "a forged plain change file",
        caught_by: Test("router"),
    }
    ForgedCatalogueSigned "forged-catalogue-signed" {
        mistake: "A router continues and signs a plain catalogue that ZooKeeper does not know.",
        violates: "a recovery takes nothing forged",
        needs: "a forged plain catalogue",
        caught_by: Test("router"),
    }
    ForgedStartRoundsTime "forged-start-rounds-time" {
        mistake: "A restore rounds a whole second up to the start that plain files claim for its history.",
        violates: "no plain file decides the time of a restore",
        needs: "forged plain manifests with an index that hides the signed one, and a router without the active key",
        caught_by: Test("router"),
    }
    DamagedCatalogueReplaced "damaged-catalogue-replaced" {
        mistake: "A router replaces a damaged catalogue although the store has tables that the cluster lacks.",
        violates: "a lost table never counts as deleted",
        needs: "a damaged catalogue, and a ZooKeeper that has lost a table",
        caught_by: Test("router"),
    }
    PartialKeyFilter "partial-key-filter" {
        mistake: "An incremental export restores the old items of only some changed keys.",
        violates: "each old image is the item at the start of the period",
        needs: "two updates in a period",
        caught_by: Test("router"),
    }
    PeriodSkipsItsStart "period-skips-its-start" {
        mistake: "An incremental export leaves out the first millisecond of its period.",
        violates: "a full export and its chain equal the next full export",
        needs: "a write in that millisecond",
        caught_by: Test("router"),
    }
    InsertWithoutCondition "insert-without-condition" {
        mistake: "`BatchReplaceItem` inserts an item whose key is taken.",
        violates: "an import replaces no item unasked",
        needs: "an item that the table has with other content",
        caught_by: Test("router"),
    }
    FirstEntryClearsBatch "first-entry-clears-batch" {
        mistake: "`BatchReplaceItem` judges no entry after one that policies allow.",
        violates: "an entry needs the permissions of its single call",
        needs: "a denied entry after an allowed one",
        caught_by: Test("router"),
    }
    UnknownEntryIsUnprocessed "unknown-entry-is-unprocessed" {
        mistake: "`BatchReplaceItem` reports an entry with an unknown outcome as unprocessed.",
        violates: "an unprocessed entry was not written",
        needs: "a write without an answer",
        caught_by: Test("router"),
    }
    ReplaceWithoutCondition "replace-without-condition" {
        mistake: "`ReplaceItem` writes although the item may have changed since its read.",
        violates: "an undo overwrites no later write",
        needs: "a write between the two",
        caught_by: Test("router"),
    }
    ReplaceWithoutIdentity "replace-without-identity" {
        mistake: "`ReplaceItem` and `PatchItem` ignore their `RequestId`.",
        violates: "a repeated request is applied once",
        needs: "a client that brings the expected value back between two attempts",
        caught_by: Test("router"),
    }
    PatchWithoutCondition "patch-without-condition" {
        mistake: "`PatchItem` writes whatever values its paths have.",
        violates: "an undo overwrites no later write",
        needs: "a later write to a chosen attribute",
        caught_by: Test("router"),
    }
    GcTakesUnreadableFile "gc-takes-unreadable-file" {
        mistake: "Garbage collection deletes an old change file that it can't read.",
        violates: "every offered time and backup can be restored",
        needs: "a read that fails",
        caught_by: Test("backup"),
    }
    SubfoldersUnnoticed "subfolders-unnoticed" {
        mistake: "A reader of a directory relies on the layout that it has seen earlier.",
        violates: "every offered time and backup can be restored",
        needs: "another router that begins to use subfolders",
        caught_by: Test("backup"),
    }
    ExpiryWithoutReadBack "expiry-without-read-back" {
        mistake: "A scheduled backup expires although no newer one is sound.",
        violates: "every offered time and backup can be restored",
        needs: "a newer backup that is incomplete or damaged",
        caught_by: Test("backup"),
    }
    ExpiryByIndex "expiry-by-index" {
        mistake: "A backup expires by the index of its table, not by its own file.",
        violates: "every offered time and backup can be restored",
        needs: "an index that is wrong",
        caught_by: Test("backup"),
    }
    ExpiryIgnoresKeep "expiry-ignores-keep" {
        mistake: "A backup expires at its recorded time, although `keep` was raised.",
        violates: "every offered time and backup can be restored",
        needs: "a `keep` that is longer than it was",
        caught_by: Test("backup"),
    }
    RetentionJumps "retention-jumps" {
        mistake: "The retention clock of a directory follows the wall clock at once.",
        violates: "every offered time and backup can be restored",
        needs: "a clock that is far ahead",
        caught_by: Test("backup"),
    }
    RetentionAddsRouters "retention-adds-routers" {
        mistake: "Each router adds its running time to the stored retention clock.",
        violates: "every offered time and backup can be restored",
        needs: "several routers whose clocks are ahead",
        caught_by: Test("backup"),
    }
    RetentionNeverGoesBack "retention-never-goes-back" {
        mistake: "The retention clock stays ahead of the dates that new files get.",
        violates: "every offered time and backup can be restored",
        needs: "a date in the past that is corrected later",
        caught_by: Test("backup"),
    }
    ProbeBeforeRetention "probe-before-retention" {
        mistake: "A router overwrites the last date of an old store before it has stored the retention clock.",
        violates: "every offered time and backup can be restored",
        needs: "a first start with a wrong clock",
        caught_by: Test("backup"),
    }
    DamagedRetentionTrustsProbe "damaged-retention-trusts-probe" {
        mistake: "A damaged retention clock begins again at the store's last date.",
        violates: "every offered time and backup can be restored",
        needs: "damage while the clock is wrong",
        caught_by: Test("backup"),
    }
    GcTakesIdleFiles "gc-takes-idle-files" {
        mistake: "Garbage collection deletes recent change files that have no changes.",
        violates: "every offered time and backup can be restored",
        needs: "an idle table",
        caught_by: Soak("backup-races"),
    }
    GcByOwnClock "gc-by-own-clock" {
        mistake: "Garbage collection trusts the router's clock alone.",
        violates: "every offered time and backup can be restored",
        needs: "clocks that are far ahead",
        caught_by: Soak("backup-clocks"),
    }
    GcOfLostTable "gc-of-lost-table" {
        mistake: "Garbage collection takes a table that ZooKeeper has lost for a deleted one.",
        violates: "every offered time and backup can be restored",
        needs: "a table that stays away for its whole recovery period",
        caught_by: Test("router"),
    }
    DamagedTableIsAbsent "damaged-table-is-absent" {
        mistake: "A router takes a table whose znode is damaged for one that does not exist.",
        violates: "a rolling restart stops no shard",
        needs: "a damaged znode",
        caught_by: Test("router"),
    }
    DamagedTableUsesNoBackup "damaged-table-uses-no-backup" {
        mistake: "A router deletes a backup although a table whose znode is damaged may load it.",
        violates: "a backup stays while a table is restored from it",
        needs: "a damaged znode",
        caught_by: Test("router"),
    }
    GcOfAllClusters "gc-of-all-clusters" {
        mistake: "Garbage collection also removes the archives of other clusters.",
        violates: "a lost cluster's history stays until an operator deletes it",
        needs: "two clusters with one backup store",
        caught_by: Test("router"),
    }
    TableDeletedDuringBackup "table-deleted-during-backup" {
        mistake: "A table can be deleted while its backup runs.",
        violates: "every offered time and backup can be restored",
        needs: "a deletion right after CreateBackup",
        caught_by: Soak("backup-races"),
    }

    PostponedOvertaken "postponed-overtaken" {
        mistake: "A new leader's entries and reads overtake the entries that it has postponed as a follower.",
        violates: "entries are applied in order; consistent reads are linearizable",
        needs: "a change of leaders under load",
        caught_by: Test("datanode"),
    }
    ReadPassesEntries "read-passes-entries" {
        mistake: "The applier runs a read before the entries that are ahead of it in its shard's queue.",
        violates: "consistent reads are linearizable",
        needs: "entries and a consistent read of one shard in one round of the applier",
        caught_by: Test("datanode"),
    }

    // Shortcuts of the state store, which the simulation replaces.
    GapSurvivesPut "gap-survives-put" {
        mistake: "A put does not add its key to the set of its gap.",
        violates: "a scan returns all items of its view",
        needs: "a put among deleted keys",
        caught_by: Test("storage"),
    }
    GapForOlderView "gap-for-older-view" {
        mistake: "A gap also counts in views that are older than its set.",
        violates: "a scan returns all items of its view",
        needs: "a view from before a delete",
        caught_by: Test("storage"),
    }
    GapUnverified "gap-unverified" {
        mistake: "The second pass over a new gap leaves out the live keys that it meets.",
        violates: "a scan returns all items of its view",
        needs: "a live key among deleted ones",
        caught_by: Test("storage"),
    }
    WatchedRangeSurvivesPut "watched-range-survives-put" {
        mistake: "A put does not add its key to a gap that is still watched.",
        violates: "a scan returns all items of its view",
        needs: "a put during the second pass",
        caught_by: Test("storage"),
    }
    JoinedGapTakesOlderView "joined-gap-takes-older-view" {
        mistake: "Two joined gaps count from the older of their views on.",
        violates: "a scan returns all items of its view",
        needs: "a view from between the deletes in two adjacent ranges",
        caught_by: Test("storage"),
    }
    JoinedGapLosesKeys "joined-gap-loses-keys" {
        mistake: "Two joined gaps keep only the set of the lower one.",
        violates: "a scan returns all items of its view",
        needs: "a key in the upper gap",
        caught_by: Test("storage"),
    }
    DistantGapsJoined "distant-gaps-joined" {
        mistake: "Two gaps are joined although a range lies between them.",
        violates: "a scan returns all items of its view",
        needs: "a live key in that range",
        caught_by: Test("storage"),
    }
    PutKeepsMark "put-keeps-mark" {
        mistake: "A key in a gap still counts as deleted after a put.",
        violates: "a scan returns all items of its view",
        needs: "a delete and then a put of one key",
        caught_by: Test("storage"),
    }
    MarkHidesKeyFromOlderView "mark-hides-key-from-older-view" {
        mistake: "A deleted key in a gap is also left out in views from before its deletion.",
        violates: "a scan returns all items of its view",
        needs: "a delete while a view is open",
        caught_by: Test("storage"),
    }
    KeyLeavesGapUnnoted "key-leaves-gap-unnoted" {
        mistake: "A gap still counts in old views after a deleted key has left its set.",
        violates: "a scan returns all items of its view",
        needs: "a view from before that deletion",
        caught_by: Test("storage"),
    }
    SecondPassReplacesSet "second-pass-replaces-set" {
        mistake: "The second pass over a new gap replaces the keys that writes have added.",
        violates: "a scan returns all items of its view",
        needs: "a put during the second pass",
        caught_by: Test("storage"),
    }
    WatchedGapUsed "watched-gap-used" {
        mistake: "A scan uses a gap whose second pass has not ended.",
        violates: "a scan returns all items of its view",
        needs: "two scans of one range",
        caught_by: Test("storage"),
    }
    CrowdedWatchKeepsEnds "crowded-watch-keeps-ends" {
        mistake: "The ends of a watched gap count as empty when its set overflows.",
        violates: "a scan returns all items of its view",
        needs: "many puts during the second pass",
        caught_by: Test("storage"),
    }
    ForeignWatchSettled "foreign-watch-settled" {
        mistake: "A second pass completes the gap that has replaced its own.",
        violates: "a scan returns all items of its view",
        needs: "a gap that is forgotten and learnt again during that pass",
        caught_by: Test("storage"),
    }
    UnfinishedPassMakesGap "unfinished-pass-makes-gap" {
        mistake: "A second pass that fails or gives up still makes a gap.",
        violates: "a scan returns all items of its view",
        needs: "damage, or many new keys since the first pass",
        caught_by: Test("storage"),
    }
    ListUnsynced "list-unsynced" {
        mistake: "The state store renames its new list without syncing it.",
        violates: "a crash keeps all that was persisted",
        needs: "a loss of power after a flush",
        caught_by: Test("storage"),
    }
    ListNameUnsynced "list-name-unsynced" {
        mistake: "The state store removes files before the name of its new list is durable.",
        violates: "a crash keeps all that was persisted",
        needs: "a loss of power after a flush",
        caught_by: Test("storage"),
    }
    DropListedUnsynced "drop-listed-unsynced" {
        mistake: "The list gets a drop before the journal has synced the batches before it.",
        violates: "a crash keeps a prefix of the batches",
        needs: "a loss of power after a drop",
        caught_by: Test("storage"),
    }
    StartRemovesFirst "start-removes-first" {
        mistake: "A start removes unlisted tables before it has opened the listed ones.",
        violates: "no file goes before its data is safe elsewhere",
        needs: "a list that does not fit its tables",
        caught_by: Test("storage"),
    }
    JournalNotCopied "journal-not-copied" {
        mistake: "A start appends to a journal whose last sync may have failed.",
        violates: "a crash keeps all that was persisted",
        needs: "a failed sync, a start and a loss of power",
        caught_by: Test("storage"),
    }
    ManifestUnchecked "manifest-unchecked" {
        mistake: "The state store imports a manifest with a wrong checksum.",
        violates: "damage gives the right answer or an error",
        needs: "a flipped bit in an older store",
        caught_by: Test("storage"),
    }
    DeletionGoesEarly "deletion-goes-early" {
        mistake: "A merge leaves a deletion out although an older table has its key.",
        violates: "a read returns the last write",
        needs: "three levels",
        caught_by: Test("storage"),
    }
    DeletionGoesInHole "deletion-goes-in-hole" {
        mistake: "A merge leaves a deletion out although a hole may have its key.",
        violates: "damage gives the right answer or an error",
        needs: "a bad block that recovers",
        caught_by: Test("storage"),
    }
    NewestRunsGoDown "newest-runs-go-down" {
        mistake: "A merge with little room takes the newest runs down, past older ones.",
        violates: "a read returns the last write",
        needs: "a nearly full disk",
        caught_by: Test("storage"),
    }
    RewriteTrustsMemtable "rewrite-trusts-memtable" {
        mistake: "A rewrite leaves out entries that only a memtable replaces.",
        violates: "a crash keeps all that was persisted",
        needs: "a crash after a rewrite",
        caught_by: Test("storage"),
    }
    RewriteUncoversValue "rewrite-uncovers-value" {
        mistake: "A rewrite leaves out a deletion although an older table has the value.",
        violates: "no deleted item returns",
        needs: "a sweep, or much garbage",
        caught_by: Test("storage"),
    }
    SweepKeepsDeletions "sweep-keeps-deletions" {
        mistake: "A sweep ends after its first pass, so deletions keep their keys.",
        violates: "deleted data is erased by the published time",
        needs: "a deleted item",
        caught_by: Test("storage"),
    }
    SweepLeavesFiles "sweep-leaves-files" {
        mistake: "A sweep ends while readers keep the files that it has replaced.",
        violates: "deleted data is erased by the published time",
        needs: "a long scan",
        caught_by: Test("storage"),
    }
    ErasedSegmentReused "erased-segment-reused" {
        mistake: "The log keeps a segment with purged entries as a spare file.",
        violates: "deleted data is erased by the published time",
        needs: "an erasure of the log",
        caught_by: Test("storage"),
    }
    ErasureIgnoresMember "erasure-ignores-member" {
        mistake: "An erasure purges entries that another member lacks.",
        violates: "a node that returns gets only what it has missed",
        needs: "a round while a member is away",
        caught_by: Test("datanode"),
    }
    ErasureSkipsCheckpoint "erasure-skips-checkpoint" {
        mistake: "A round does not wait until its replicas have applied the earlier deletions.",
        violates: "deleted data is erased by the published time",
        needs: "a replica that is behind",
        caught_by: Test("datanode"),
    }
    RoundIgnoresArrival "round-ignores-arrival" {
        mistake: "A round publishes its time although older data has arrived meanwhile.",
        violates: "deleted data is erased by the published time",
        needs: "a snapshot or an export during a round",
        caught_by: Test("datanode"),
    }
    FutureErasureBelieved "future-erasure-believed" {
        mistake: "A node keeps the time of a round in which its clock was ahead.",
        violates: "deleted data is erased by the published time",
        needs: "a clock that is set back",
        caught_by: Test("datanode"),
    }
    NumbersIgnoreList "numbers-ignore-list" {
        mistake: "A start takes its next sequence number only from the journal.",
        violates: "a read returns the last write",
        needs: "a start after a flush",
        caught_by: Test("storage"),
    }
    MergeSkipsError "merge-skips-error" {
        mistake: "A merge goes on after a table has failed to be read.",
        violates: "damage gives the right answer or an error",
        needs: "a bad block",
        caught_by: Test("storage"),
    }
    ViewReadsLatestVersion "view-reads-latest-version" {
        mistake: "A view reads the newest tables in place of those of its time.",
        violates: "a view does not change",
        needs: "a view that outlives a merge",
        caught_by: Test("storage"),
    }
    LinkedFileShrinks "linked-file-shrinks" {
        mistake: "The store cuts a removed file that has another name.",
        violates: "the store changes no file outside its directory",
        needs: "a copy by hard links",
        caught_by: Test("storage"),
    }
    SegmentShrinksUnderReader "segment-shrinks-under-reader" {
        mistake: "The log cuts a removed segment that a reader still has.",
        violates: "a read of the log returns what was written",
        needs: "a reader of a segment that is released meanwhile",
        caught_by: Test("storage"),
    }
    MovedTableRemoved "moved-table-removed" {
        mistake: "If the new list can't be written, only the first table of a move keeps its file.",
        violates: "the list's files exist",
        needs: "a move of several tables on a full disk, and a restart",
        caught_by: Test("storage"),
    }
    TablesRemovedWithoutList "tables-removed-without-list" {
        mistake: "Tables that nothing replaces lose their files, even if the new list can't be written.",
        violates: "the list's files exist",
        needs: "a drop on a full disk, and a restart",
        caught_by: Test("storage"),
    }
    JournalRemovedWithoutList "journal-removed-without-list" {
        mistake: "A flush removes its journal once its tables are written, before the list names them.",
        violates: "persisted writes survive",
        needs: "a flush on a full disk, and a restart",
        caught_by: Test("storage"),
    }
    TableRemovedUnderScan "table-removed-under-scan" {
        mistake: "The state store removes a replaced table that a scan still needs.",
        violates: "a view does not change",
        needs: "a scan that outlives a merge",
        caught_by: Test("storage"),
    }
    DropEndsEarly "drop-ends-early" {
        mistake: "A drop ends although a table has not applied it.",
        violates: "a read returns the last write",
        needs: "a flush after a drop",
        caught_by: Test("storage"),
    }
    ForeignBlockBelieved "foreign-block-believed" {
        mistake: "A read believes any block with a right checksum.",
        violates: "damage gives the right answer or an error",
        needs: "a misplaced block of the same length",
        caught_by: Test("storage"),
    }
    BlocksUnstamped "blocks-unstamped" {
        mistake: "The blocks of all tables end with the same number.",
        violates: "damage gives the right answer or an error",
        needs: "a stale block with the same length and last key",
        caught_by: Test("storage"),
    }
    BoundaryKeyLost "boundary-key-lost" {
        mistake: "The key at which a merge is divided belongs to neither range.",
        violates: "the store has what was written",
        needs: "a divided merge",
        caught_by: Test("storage"),
    }
    FailedRangeIgnored "failed-range-ignored" {
        mistake: "A merge installs the tables of some ranges, although another one has stopped.",
        violates: "the store has what was written",
        needs: "damage in one range of a divided merge",
        caught_by: Test("storage"),
    }
    FinishedRangeStays "finished-range-stays" {
        mistake: "A merge that stops leaves the files of its finished ranges.",
        violates: "a stopped merge gives its space back",
        needs: "a range that stops after another one has ended",
        caught_by: Test("storage"),
    }
    RangeIgnoresChecksum "range-ignores-checksum" {
        mistake: "A merge does not compare the checksum of a file that several ranges share.",
        violates: "damage gives the right answer or an error",
        needs: "a stale block in a table without stamps, and a divided merge",
        caught_by: Test("storage"),
    }
    MergeIgnoresChecksum "merge-ignores-checksum" {
        mistake: "A merge does not compare the checksums of the files that it reads.",
        violates: "damage gives the right answer or an error",
        needs: "a stale block in a table without stamps",
        caught_by: Test("storage"),
    }
    RepairTrustsScan "repair-trusts-scan" {
        mistake: "A repair reads a damaged table without its intact index.",
        violates: "damage gives the right answer or an error",
        needs: "a stale block in a table without stamps",
        caught_by: Test("storage"),
    }
    JournalGapIgnored "journal-gap-ignored" {
        mistake: "A start accepts a journal whose predecessor has lost its last batches.",
        violates: "a crash leaves a prefix of the writes",
        needs: "a disk that ignores a sync, and a crash during a flush",
        caught_by: Test("storage"),
    }
    ReplayKeepsFirstRange "replay-keeps-first-range" {
        mistake: "A start replays only the first range of a drop.",
        violates: "dropped keys never come back",
        needs: "a crash after a drop of several ranges",
        caught_by: Test("storage"),
    }
    TableIdUnreserved "table-id-unreserved" {
        mistake: "A table gets an id that the durable list has not reserved.",
        violates: "the stale blocks of a removed file are noticed",
        needs: "a start after a flush or a merge that did not end",
        caught_by: Test("storage"),
    }
    StaleHalfWins "stale-half-wins" {
        mistake: "A start takes the first intact half of the list, although the second is newer.",
        violates: "the list survives one bad sector",
        needs: "a stale sector",
        caught_by: Test("storage"),
    }
    StartRemovesBeforeReplay "start-removes-before-replay" {
        mistake: "A start removes unlisted tables before it has checked the journals.",
        violates: "a refused start keeps all files",
        needs: "an outdated list",
        caught_by: Test("storage"),
    }
    TreeUnchecked "tree-unchecked" {
        mistake: "The store lists a new tree without a check.",
        violates: "a bug in a merge removes no file",
        needs: "a bug in the plan or the installation of a merge",
        caught_by: Test("storage"),
    }
    MergeDropsItems "merge-drops-items" {
        mistake: "Merges lose an eighth of the items.",
        violates: "a replica stores what it has applied",
        needs: "a merge",
        caught_by: Test("router"),
    }
    ReadErrorIsVerdict "read-error-is-verdict" {
        mistake: "The check of content takes a failed read for the end of the items.",
        violates: "a replica with a hole serves its other items",
        needs: "a bad block",
        caught_by: Test("storage"),
    }
    HoleNotAsked "hole-not-asked" {
        mistake: "A read in a hole does not ask the damaged table.",
        violates: "damage gives the right answer or an error",
        needs: "a bad block",
        caught_by: Test("storage"),
    }
    FilterLacksDeletions "filter-lacks-deletions" {
        mistake: "A flush leaves the keys of its deletions out of the first level's filter.",
        violates: "a get returns what its view has",
        needs: "a get of a key that a lower level still has",
        caught_by: Test("storage"),
    }
    FilterSkipsError "filter-skips-error" {
        mistake: "The first level's filter counts a table as complete after a failed read.",
        violates: "a get returns what its view has",
        needs: "a bad block while the filter is built",
        caught_by: Test("storage"),
    }
    FilterTrustsAnyMerge "filter-trusts-any-merge" {
        mistake: "The first level's filter counts a merge's result as complete, although it lacks an input.",
        violates: "a get returns what its view has",
        needs: "a rewrite while the filter is built",
        caught_by: Test("storage"),
    }
    IncompleteFilterUsed "incomplete-filter-used" {
        mistake: "Gets ask the first level's filter while it lacks a table.",
        violates: "a get returns what its view has",
        needs: "a get while the filter is built",
        caught_by: Test("storage"),
    }
    DeletionUnmarked "deletion-unmarked" {
        mistake: "A partition gets no marker in a table that has only deletions of it.",
        violates: "a scan returns what its view has",
        needs: "a query after the flush of a deletion",
        caught_by: Test("storage"),
    }
    EmptySortKeySkipped "empty-sort-key-skipped" {
        mistake: "A query asks a table only for the marker of its partition.",
        violates: "a scan returns what its view has",
        needs: "an item without a sort key",
        caught_by: Test("storage"),
    }
    LastPartitionSkipped "last-partition-skipped" {
        mistake: "A query expects a marker for a table's last partition.",
        violates: "a scan returns what its view has",
        needs: "a query of that partition",
        caught_by: Test("storage"),
    }
    MarkerForWideRange "marker-for-wide-range" {
        mistake: "A scan of several partitions skips the tables without the first one.",
        violates: "a scan returns what its view has",
        needs: "a scan that begins at an item",
        caught_by: Test("storage"),
    }
    UnmarkedTableSkipped "unmarked-table-skipped" {
        mistake: "A query expects markers in a table that is not marked.",
        violates: "a scan returns what its view has",
        needs: "a query after a merge into the last level",
        caught_by: Test("storage"),
    }
    UnreadableMarkerSkips "unreadable-marker-skips" {
        mistake: "A query skips a table in which it can't read its marker.",
        violates: "damage gives the right answer or an error",
        needs: "a bad block",
        caught_by: Test("storage"),
    }
    JournalEndsUnsynced "journal-ends-unsynced" {
        mistake: "The state store begins a new journal without syncing the old one.",
        violates: "a crash keeps a prefix of the batches",
        needs: "a loss of power during a flush",
        caught_by: Test("storage"),
    }
    JournalRemovedBeforeFlush "journal-removed-before-flush" {
        mistake: "The state store removes a journal before the list names its memtable's tables.",
        violates: "a crash keeps all that was persisted",
        needs: "a crash during a flush",
        caught_by: Test("storage"),
    }
    ViewLosesReplaced "view-loses-replaced" {
        mistake: "A write frees a revision in the memtable that an open view still needs.",
        violates: "a view never changes",
        needs: "a view between two writes of one key",
        caught_by: Test("storage"),
    }
    ScanLosesReplaced "scan-loses-replaced" {
        mistake: "A write frees a revision in the memtable that a scan without a view still needs.",
        violates: "a scan returns all items of its view",
        needs: "a write of a key that a long scan has not reached",
        caught_by: Test("storage"),
    }
    UnfinishedWriteHidesReplaced "unfinished-write-hides-replaced" {
        mistake: "Until a write has finished, readers find no revision of the keys that it replaces.",
        violates: "a view never changes",
        needs: "a read between two steps of a write",
        caught_by: Test("storage"),
    }
    UncachedBlockSkipped "uncached-block-skipped" {
        mistake: "A scan from memory goes on after a block that is not in the cache.",
        violates: "a page has all items of its range",
        needs: "a query whose blocks are cached only in part",
        caught_by: Test("storage"),
    }
    PageCacheIgnoresBacklog "page-cache-ignores-backlog" {
        mistake: "Threads that must not wait go on reading from the system's cache while the disk is behind.",
        violates: "a router finds its way around a hung disk",
        needs: "a hung disk, and reads whose misses fill its queue",
        caught_by: Test("storage"),
    }
    PageCacheTakesAllThreads "page-cache-takes-all-threads" {
        mistake: "Any number of threads that must not wait read from the system's cache at once.",
        violates: "a router finds its way around a hung disk",
        needs: "a hung disk whose queue is full",
        caught_by: Test("storage"),
    }
    ShorterBlockBelieved "shorter-block-believed" {
        mistake: "A read from the system's cache takes a block that is shorter than its index says.",
        violates: "damage gives an error, never a wrong result",
        needs: "a misdirected write that leaves another table's filter",
        caught_by: Test("storage"),
    }
    StaleReadFillsCache "stale-read-fills-cache" {
        mistake: "A read caches its value although a write has replaced it meanwhile.",
        violates: "consistent reads are linearizable",
        needs: "a write during a read from disk",
        caught_by: Test("storage"),
    }

    // Security.
    AnyCertificateIsMember "any-certificate-is-member" {
        mistake: "A data node admits every certificate of the CA, whatever its name.",
        violates: "only members reach data nodes",
        needs: "a certificate of the CA for another name",
        caught_by: Test("tls"),
    }
    FallbackWithoutFlag "fallback-without-flag" {
        mistake: "A caller uses plaintext after a failed handshake, also without --insecure-listen.",
        violates: "only members reach data nodes, and members reach only members",
        needs: "a stranger at the address of a data node",
        caught_by: Test("tls"),
    }
    OnlyDynamoDbPortChecked "only-dynamodb-port-checked" {
        mistake: "A process opens the ports of gRPC and of its data node to other machines without a flag.",
        violates: "no port opens beyond loopback without --certs or --insecure-listen",
        needs: "an address that is not on loopback",
        caught_by: Test("minidynamo"),
    }
    TopSendsKeyInPlaintext "top-sends-key-in-plaintext" {
        mistake: "A router without TLS passes the key of a caller of `top` to a router on another machine.",
        violates: "no secret crosses a network without TLS",
        needs: "access keys without --certs, and a router that is not on loopback",
        caught_by: Test("router"),
    }
    CaNotReloaded "ca-not-reloaded" {
        mistake: "A renewal reads the certificate again, but not the CA.",
        violates: "a cluster serves through a renewal",
        needs: "a new CA",
        caught_by: Test("tls"),
    }
    HalfWrittenFilesUsed "half-written-files-used" {
        mistake: "A renewal uses a certificate before its CA has arrived.",
        violates: "a cluster serves through a renewal",
        needs: "a slow copy of the folder",
        caught_by: Test("tls"),
    }
    StreamCheckedOnce "stream-checked-once" {
        mistake: "The access key of a stream is checked only when the stream opens.",
        violates: "revoked keys stay out",
        needs: "a key that is revoked while its stream is open",
        caught_by: Test("router"),
    }
    KeysNotReloaded "keys-not-reloaded" {
        mistake: "A router reads a changed file of access keys, and keeps the old keys.",
        violates: "revoked keys stay out",
        needs: "a key that is revoked",
        caught_by: Test("router"),
    }
    ReloadRevivesKey "reload-revives-key" {
        mistake: "A router forgets the revocations when its file of keys changes.",
        violates: "revoked keys stay out",
        needs: "a changed file that still has a revoked key",
        caught_by: Test("router"),
    }
    KeysBeforeRevocations "keys-before-revocations" {
        mistake: "A router accepts keys before it has read the revocations.",
        violates: "revoked keys stay out",
        needs: "a start with an old file, and without ZooKeeper",
        caught_by: Test("router"),
    }
    MissingKeysOpen "missing-keys-open" {
        mistake: "A router that can't read its file of access keys lets every client in.",
        violates: "rights hold",
        needs: "a file that is missing for a while",
        caught_by: Test("router"),
    }
    IndexUnchecked "index-unchecked" {
        mistake: "A read of an index does not check the right for its table.",
        violates: "rights hold",
        needs: "a key for other tables",
        caught_by: Test("router"),
    }
    TopUnchecked "top-unchecked" {
        mistake: "`top` shows the partition keys of tables that the caller may not read.",
        violates: "rights hold",
        needs: "a key for other tables",
        caught_by: Test("router"),
    }
    RestoreBeginsWithoutTags "restore-begins-without-tags" {
        mistake: "A restore that brings its source's settings creates the table without the tags.",
        violates: "rights hold",
        needs: "a policy that denies access by tag",
        caught_by: Test("router"),
    }
    RestoreSourceUnchecked "restore-source-unchecked" {
        mistake: "A restore checks the right for its target only.",
        violates: "rights hold",
        needs: "a key for other tables",
        caught_by: Test("router"),
    }
    TriggerUpdateUnchecked "trigger-update-unchecked" {
        mistake: "An update of a trigger does not check the right for its function and destination.",
        violates: "rights hold",
        needs: "a table's admin, and a function for other tables",
        caught_by: Test("router"),
    }
    DebtIgnored "debt-ignored" {
        mistake: "A key's debt is forgotten when its units are refilled.",
        violates: "limits hold",
        needs: "an operation that costs more than a second's units",
        caught_by: Test("router"),
    }
    ForgottenTenantBursts "forgotten-tenant-bursts" {
        mistake: "A tenant whose bucket a router has forgotten returns to a full one.",
        violates: "limits hold",
        needs: "more busy tenants than a role remembers",
        caught_by: Test("router"),
    }
    DecisionThrottled "decision-throttled" {
        mistake: "A transaction's key is checked for debt again after the transaction is decided.",
        violates: "limits hold; what was reported as not applied is not seen",
        needs: "a transaction that puts its key in debt",
        caught_by: Test("router"),
    }

    // Exports and imports.
    ImportSkipsBegunFile "import-skips-begun-file" {
        mistake: "A router that continues an import takes a begun file for a complete one.",
        violates: "an import equals its files",
        needs: "a hand-over in the middle of a file",
        caught_by: Ci("jobs", "import-equals-files"),
    }

    // Splits in data nodes.
    RetiredParentWrites "retired-parent-writes" {
        mistake: "A shard applies writes that follow its split in the log.",
        violates: "no hash is served by two shards",
        needs: "writes during a split",
        caught_by: Ci("calm-splits", "one-owner-per-hash"),
    }
    RetiredParentReads "retired-parent-reads" {
        mistake: "A shard answers consistent reads after its split.",
        violates: "linearizability",
        needs: "a router that does not know the children",
        caught_by: Soak("lost-splits"),
    }
    RetiredParentTrims "retired-parent-trims" {
        mistake: "Entries after a split still move the clock and drop old requests.",
        violates: "the children together hold what the parent held",
        needs: "a replica that builds the children late",
        caught_by: Soak("calm-splits"),
    }
    RetiredParentReleasesCommits "retired-parent-releases-commits" {
        mistake: "A shard says after its split that it has no prepared transaction.",
        violates: "a commit is kept while a participant is prepared",
        needs: "a controller that does not know the children",
        caught_by: Test("datanode"),
    }
    MembersChangeAfterSplit "members-change-after-split" {
        mistake: "A leader changes the members of a shard that was split.",
        violates: "the replicas of a child agree on its members",
        needs: "a repair that meets a split",
        caught_by: Test("datanode"),
    }
    WriteNotRepeated "write-not-repeated" {
        mistake: "A write of a record that is already copied does not reach the children.",
        violates: "the children together hold what the parent held",
        needs: "writes during a copy",
        caught_by: Soak("calm-splits"),
    }
    NotedKeyOverwritten "noted-key-overwritten" {
        mistake: "A copy takes a record as it was read, although it has changed since.",
        violates: "the children together hold what the parent held",
        needs: "a write during a step of a copy",
        caught_by: Test("shard"),
    }
    LocalTotalsCopied "local-totals-copied" {
        mistake: "Both children get the totals of their parent's local indexes.",
        violates: "the children together hold what the parent held",
        needs: "a split with a local index",
        caught_by: Soak("splits"),
    }
    ChildRunsBeforeDurable "child-runs-before-durable" {
        mistake: "Children start before their records are durable.",
        violates: "a replica is created once",
        needs: "a power failure just after a split",
        caught_by: Test("datanode"),
    }
    ChildMadeTwice "child-made-twice" {
        mistake: "After a restart, a node takes its children for unfinished.",
        violates: "a replica is created once",
        needs: "a restart after a split",
        caught_by: Soak("lost-splits"),
    }
    ChildWithoutWindow "child-without-window" {
        mistake: "Children don't get the request window.",
        violates: "a repeated write is applied once",
        needs: "a lost answer just before a split",
        caught_by: Ci("calm-splits", "children-equal-parent"),
    }
    ChildWithoutTokens "child-without-tokens" {
        mistake: "Children don't get the tokens.",
        violates: "a token takes effect once",
        needs: "a transaction that is repeated after a split",
        caught_by: Ci("splits", "children-equal-parent"),
    }
    SplitWhilePrepared "split-while-prepared" {
        mistake: "A shard splits although a transaction is prepared.",
        violates: "transactions are whole",
        needs: "transactions during a split",
        caught_by: Soak("split-races"),
    }
    MovedForgetsAttempt "moved-forgets-attempt" {
        mistake: "A router forgets at a child that the parent may have applied the write.",
        violates: "what was reported as not applied is never seen",
        needs: "a lost answer just before a split, and a child that refuses",
        caught_by: Test("router"),
    }
    DecidedByOneChild "decided-by-one-child" {
        mistake: "A router sends a decision for a shard that has split to only one child.",
        violates: "transactions are whole",
        needs: "a recovery by a router that does not know the children",
        caught_by: Test("router"),
    }
    StatusWithForeignKeys "status-with-foreign-keys" {
        mistake: "A recovery asks one child about the keys of both.",
        violates: "transactions are whole",
        needs: "a recovery of an old transaction by a router that does not know the children",
        caught_by: Test("router"),
    }
    OneShardCommitDenied "one-shard-commit-denied" {
        mistake: "A router repeats a transaction in the children that their parent may have committed.",
        violates: "a transaction takes effect once",
        needs: "a lost answer just before a split",
        caught_by: Test("router"),
    }
    StartNeedsZookeeper "start-needs-zookeeper" {
        mistake: "A node starts children only after it has heard from ZooKeeper.",
        violates: "writes go on",
        needs: "a split while no record changes",
        caught_by: Ci("calm-splits", "writes-throughout"),
    }
    SnapshotSkipsChildren "snapshot-skips-children" {
        mistake: "A replica that gets its retired state as a snapshot does not notice the split.",
        violates: "redundancy returns",
        needs: "a replica that is far behind during a split",
        caught_by: Test("shard"),
    }
    ParentRemovedEarly "parent-removed-early" {
        mistake: "A node destroys a parent as soon as the children are listed.",
        violates: "a node that was away builds the children",
        needs: "a node that misses a split",
        caught_by: Test("datanode"),
    }
    ParentChangesAsOwn "parent-changes-as-own" {
        mistake: "An upper child sends its parent's changes to an index under its own source.",
        violates: "indexes equal their tables",
        needs: "a split while an index lags",
        caught_by: Test("shard"),
    }
    CursorSumsCopied "cursor-sums-copied" {
        mistake: "Both children of an index's shard get the sums of its cursors.",
        violates: "no index is rebuilt without damage",
        needs: "a comparison after the split of an index",
        caught_by: Soak("splits"),
    }
    OffsetForgotten "offset-forgotten" {
        mistake: "A child compares its items with the entries of its source alone.",
        violates: "no index is rebuilt without damage",
        needs: "a comparison after a split",
        caught_by: Soak("splits"),
    }
    ProofIgnoresPrepared "proof-ignores-prepared" {
        mistake: "A router says `CaughtUp` while an earlier transaction is still prepared.",
        violates: "a consumer that has caught up has all earlier writes",
        needs: "a late commit",
        caught_by: Ci("proofs", "caught-up-has-all"),
    }
    ProofFromAnyReplica "proof-from-any-replica" {
        mistake: "A proof takes the end of the change log from any replica.",
        violates: "a consumer that has caught up has all earlier writes",
        needs: "a follower that lags",
        caught_by: Soak("proofs"),
    }
    ProofAfterOnePage "proof-after-one-page" {
        mistake: "A router says `CaughtUp` although earlier records did not fit on the page.",
        violates: "a consumer that has caught up has all earlier writes",
        needs: "a full page",
        caught_by: Ci("proofs", "caught-up-has-all"),
    }
    ProofFromEndedShard "proof-from-ended-shard" {
        mistake: "A router says `CaughtUp` for a shard that has split.",
        violates: "a consumer that has caught up has all earlier writes",
        needs: "a split with a stream",
        caught_by: Soak("proofs"),
    }
    LinkReadsPastEnd "link-reads-past-end" {
        mistake: "A closed link also has the changes of its children.",
        violates: "a consumer gets each change once",
        needs: "a write after a link has closed",
        caught_by: Test("shard"),
    }
    UnknownLinkEnds "unknown-link-ends" {
        mistake: "A replica that lacks a new link says that it does not exist.",
        violates: "lag ends no stream shard",
        needs: "a read from a follower just after a link has closed",
        caught_by: Test("shard"),
    }
    LinkTimeFalls "link-time-falls" {
        mistake: "A link's id has an earlier time than its parent's.",
        violates: "parents are listed first",
        needs: "clocks that go back",
        caught_by: Test("shard"),
    }
    RollWaitsForFuture "roll-waits-for-future" {
        mistake: "A link that was opened in the future stays open until then.",
        violates: "stream shards close by age",
        needs: "clocks that go back",
        caught_by: Test("shard"),
    }
    RollRepeats "roll-repeats" {
        mistake: "A repeated command closes the next link too.",
        violates: "a stream shard stays open for its age",
        needs: "a command that arrives twice",
        caught_by: Test("shard"),
    }
    LinkDroppedEarly "link-dropped-early" {
        mistake: "An old link is dropped although it still has records.",
        violates: "a stream hides no record silently",
        needs: "a change log that is trimmed late",
        caught_by: Test("shard"),
    }
    ChildKeepsTime "child-keeps-time" {
        mistake: "The link of a split's child has its parent's time.",
        violates: "the id of a stream shard has its time of birth",
        needs: "a split with a shard age",
        caught_by: Test("shard"),
    }
    SeedKeepsLinks "seed-keeps-links" {
        mistake: "A recovered shard continues the links of the lost one.",
        violates: "a stream hides no record silently",
        needs: "a recovery with a shard age",
        caught_by: Test("shard"),
    }
    HiddenSpansRecord "hidden-spans-record" {
        mistake: "A trimmed record between the copies of a backfill counts as one of them.",
        violates: "a stream hides no record silently",
        needs: "a write during a backfill, and a reader that is a day late",
        caught_by: Test("shard"),
    }
    RollUnasked "roll-unasked" {
        mistake: "A leader closes a link by its own clock alone.",
        violates: "the id of a stream shard has its time of birth",
        needs: "a leader whose clock is ahead",
        caught_by: Ci("closing-shards", "links-have-their-time"),
    }
    StreamParentStaysOpen "stream-parent-stays-open" {
        mistake: "A parent's stream shard also has the changes of its lower child.",
        violates: "a consumer gets each change once",
        needs: "a split with a stream",
        caught_by: Soak("splits"),
    }
    CaughtUpWithoutChildren "caught-up-without-children" {
        mistake: "A node counts as caught up while it lacks the children of a retired shard.",
        violates: "a rolling restart stops no shard",
        needs: "a restart between the copy of a split and the start of the children",
        caught_by: Ci("split-space", "caught-up-is-true"),
    }
    StopIgnoresHold "stop-ignores-hold" {
        mistake: "`ok-to-stop` takes a hold that another operator has.",
        violates: "a rolling restart stops no shard",
        needs: "two operators at once",
        caught_by: Ci("stopping", "yes-is-safe"),
    }
    StopCountsSilentVoter "stop-counts-silent-voter" {
        mistake: "A stop counts on a voter that does not answer.",
        violates: "a rolling restart stops no shard",
        needs: "a node that is down",
        caught_by: Test("router"),
    }
    StopCountsStuckVoter "stop-counts-stuck-voter" {
        mistake: "A stop, or the exit of a stuck node, counts on a voter that is stuck.",
        violates: "a rolling restart stops no shard",
        needs: "a stuck node whose replicas look sound",
        caught_by: Test("router"),
    }
    StopCountsVoterWithHole "stop-counts-voter-with-hole" {
        mistake: "A stop counts on a voter that runs, but has a hole or wrong content.",
        violates: "a planned stop leaves a sound replica",
        needs: "damaged files on the other nodes",
        caught_by: Test("router"),
    }
    StopCountsStalledVoter "stop-counts-stalled-voter" {
        mistake: "A stop counts on a voter whose disk stalls.",
        violates: "a planned stop takes no majority",
        needs: "a sound node that is asked to stop beside a sick disk",
        caught_by: Ci("sick-stops", "needed-node-stays"),
    }
    SickServerMindsNothing "sick-server-minds-nothing" {
        mistake: "A stalling server excuses every weakness of the other voters.",
        violates: "a planned stop takes no majority",
        needs: "two stalling nodes that are asked to stop at once",
        caught_by: Test("api"),
    }
    SickServersWaitForEachOther "sick-servers-wait-for-each-other" {
        mistake: "A stalling server minds the stalls of the other voters.",
        violates: "an update on slow storage ends",
        needs: "slow disks on all nodes",
        caught_by: Test("api"),
    }
    StopAssumesSilence "stop-assumes-silence" {
        mistake: "`ok-to-stop` lets a node stop unchecked although a relay may reach it.",
        violates: "a rolling restart stops no shard",
        needs: "a node that misses one question, and would not start again",
        caught_by: Test("router"),
    }
    StopTakesSilentForDown "stop-takes-silent-for-down" {
        mistake: "`ok-to-stop` does not check the shards of a silent node.",
        violates: "a rolling restart stops no shard",
        needs: "a silent node that still votes, beside a weak one",
        caught_by: Test("router"),
    }
    StopIgnoresLinks "stop-ignores-links" {
        mistake: "A stop counts on voters that can't reach each other.",
        violates: "a rolling restart stops no shard",
        needs: "a cut link between the nodes that stay",
        caught_by: Test("router"),
    }
    JournalForgetsFinished "journal-forgets-finished" {
        mistake: "A second run of `undo` writes the lines that the first has finished.",
        violates: "a second run writes nothing again",
        needs: "a client that restores the bad value between two runs",
        caught_by: Test("minidynamo"),
    }
    JournalInsertsAgain "journal-inserts-again" {
        mistake: "`undo` repeats an insert whose outcome is unknown.",
        violates: "an item that a client has deleted stays deleted",
        needs: "a kill after the insert, and a delete before the next run",
        caught_by: Test("minidynamo"),
    }
    JournalRepeatsLate "journal-repeats-late" {
        mistake: "`bulk` repeats a write after its shard has forgotten the first attempt.",
        violates: "`bulk` changes no item twice",
        needs: "a kill, and a second run some minutes later",
        caught_by: Test("minidynamo"),
    }
    ScriptMeansYes "script-means-yes" {
        mistake: "A command that has no terminal takes that for a yes.",
        violates: "a script loses only what its command names",
        needs: "`recover-shard` in a script",
        caught_by: Test("minidynamo"),
    }
    InterruptedSeedServes "interrupted-seed-serves" {
        mistake: "A start takes the tables of an interrupted seed for complete.",
        violates: "a seed is all or nothing",
        needs: "a kill during a seed",
        caught_by: Test("minidynamo"),
    }
    SeedDeletesWrites "seed-deletes-writes" {
        mistake: "A seed deletes the tables of an interrupted one, although clients may have written to them.",
        violates: "a seed destroys no write of a client",
        needs: "a kill during a seed, and a client of gRPC",
        caught_by: Test("minidynamo"),
    }
    DepartureIgnoresNeed "departure-ignores-need" {
        mistake: "A node that was asked to stop gives up its wait although a shard needs it.",
        violates: "a planned stop takes no majority",
        needs: "a node that is asked to stop while another one is down",
        caught_by: Ci("stopping", "needed-node-stays"),
    }
    DepartureCountsLeavingPeer "departure-counts-leaving-peer" {
        mistake: "A node that was asked to stop counts a voter that is leaving.",
        violates: "a planned stop takes no majority",
        needs: "two nodes that are asked to stop at once",
        caught_by: Ci("stopping", "needed-node-stays"),
    }
    DepartureKeepsLeading "departure-keeps-leading" {
        mistake: "A node that waits to stop goes on leading a voter that only others can reach.",
        violates: "a partly reachable node can be replaced",
        needs: "a cut link between a leader that is asked to stop and its follower",
        caught_by: Ci("stopping", "stops-end"),
    }
    DepartureUnannounced "departure-unannounced" {
        mistake: "A node stops by a survey that began before it announced its stop.",
        violates: "a planned stop takes no majority",
        needs: "two nodes that are asked to stop at once",
        caught_by: Test("datanode"),
    }
    StatusCountsUnbuiltChild "status-counts-unbuilt-child" {
        mistake: "`status` counts an ancestor on a node as a whole replica of its child.",
        violates: "status shows each missing replica",
        needs: "a node that does not build the children of a split",
        caught_by: Ci("split-space", "status-is-true"),
    }
    ChangeLogsShareEqually "change-logs-share-equally" {
        mistake: "Each change log is cut to an equal share of the space, although the space suffices.",
        violates: "a change log is cut only when space is short",
        needs: "a split of a shard whose change log has most of the space",
        caught_by: Ci("split-space", "cut-only-when-short"),
    }
    CopyRemovedBeforeStart "copy-removed-before-start" {
        mistake: "A node removes the copy of a split before it starts.",
        violates: "a node starts on a full disk",
        needs: "a restart on a full disk during a split",
        caught_by: Ci("split-space", "starts-on-full-disk"),
    }
    CopyKeepsOldKeys "copy-keeps-old-keys" {
        mistake: "The copy for a split does not drop the children's ranges first.",
        violates: "the children hold what their parent held",
        needs: "keys of an earlier copy that are not removed yet",
        caught_by: Test("shard"),
    }
    SplitCopyStays "split-copy-stays" {
        mistake: "A node never removes a copy that was given up.",
        violates: "no copies of splits are left",
        needs: "a restart during a split",
        caught_by: Soak("split-space"),
    }
    StreamFiltersOriginalShards "stream-filters-original-shards" {
        mistake: "A stream drops the records of each key whose shard does not stem from the stream shard.",
        violates: "a stream hides no record silently",
        needs: "a recovery of a child, and a later split",
        caught_by: Ci("split-streams", "stream-hides-nothing"),
    }

    // Triggers.
    TriggerSavesAhead "trigger-saves-ahead" {
        mistake: "A trigger saves the position that it has read, before the function has the records.",
        violates: "each change reaches its function at least once",
        needs: "a router that ends while its function fails",
        caught_by: Ci("triggers", "trigger-skips-nothing"),
    }
    TriggerChildBeforeParent "trigger-child-before-parent" {
        mistake: "A new trigger reads a shard beside its unfinished parent.",
        violates: "a function gets the changes of a key in order",
        needs: "a trigger that is created with TRIM_HORIZON after a split",
        caught_by: Ci("triggers", "trigger-skips-nothing"),
    }
    TriggerAwaitsOnlyParent "trigger-awaits-only-parent" {
        mistake: "A trigger reads a shard once its direct parent is finished, whatever the older ancestors hold.",
        violates: "a function gets the changes of a key in order",
        needs: "a trigger that is created after several splits, and a recovery that took the parent out of the stream",
        caught_by: Test("router"),
    }
    TriggerIgnoresBudget "trigger-ignores-budget" {
        mistake: "A trigger reads pages whatever the other triggers of its router hold.",
        violates: "memory is bounded",
        needs: "many triggers with slow functions",
        caught_by: Test("router"),
    }
    TriggerTakesOverAtOnce "trigger-takes-over-at-once" {
        mistake: "A router takes over a trigger without waiting for the calls of its lost owner.",
        violates: "a function gets the changes of a key in order",
        needs: "a call that outlasts the session of its router",
        caught_by: Ci("triggers", "trigger-calls-in-turn"),
    }
    TriggerSkipsRecord "trigger-skips-record" {
        mistake: "A trigger repeats a failed batch without its first record.",
        violates: "each change reaches its function at least once",
        needs: "a function that fails on a batch of several records",
        caught_by: Ci("triggers", "trigger-skips-nothing"),
    }
    TriggerReordersRecords "trigger-reorders-records" {
        mistake: "A trigger repeats a failed batch in reverse order.",
        violates: "a function gets the changes of a key in order",
        needs: "a function that fails on a batch with two changes of one key",
        caught_by: Ci("triggers", "trigger-keeps-order"),
    }

    // `sync`.
    SyncLeaseNeverEnds "sync-lease-never-ends" {
        mistake: "`sync` keeps writing without another look at its tag.",
        violates: "nothing overwrites a promoted table",
        needs: "an old site that returns after a failover",
        caught_by: Test("sync"),
    }
    SyncPromoteDoesNotWait "sync-promote-does-not-wait" {
        mistake: "A promotion ends before a running `sync` must have noticed it.",
        violates: "nothing overwrites a promoted table",
        needs: "a promotion under load",
        caught_by: Test("sync"),
    }
    SyncRetakesPromotedTable "sync-retakes-promoted-table" {
        mistake: "`sync` sets its tag again after it has lost it.",
        violates: "nothing overwrites a promoted table",
        needs: "a restart with `--adopt` after a promotion",
        caught_by: Test("sync"),
    }
    SyncPromotesBeforeRecords "sync-promotes-before-records" {
        mistake: "A promotion ignores the records that are stored, and not yet applied.",
        violates: "a failover loses only what the standby never got",
        needs: "a target that was away before the source was lost",
        caught_by: Test("sync"),
    }
    SyncTakesTableWithoutLease "sync-takes-table-without-lease" {
        mistake: "`sync` takes a new table although it holds the lease of none of its copies.",
        violates: "nothing overwrites a promoted table",
        needs: "a source that loses all tables, and a promotion",
        caught_by: Test("sync"),
    }
    SyncParkedCountsAsWhole "sync-parked-counts-as-whole" {
        mistake: "A table that `sync` has stopped following stays marked as whole.",
        violates: "only `--force` promotes a partial copy",
        needs: "a target that refuses the items of one table",
        caught_by: Test("sync"),
    }
    SyncPromotesOthersTables "sync-promotes-others-tables" {
        mistake: "A promotion with one directory also ends the tables of another.",
        violates: "a failover loses only what the standby never got",
        needs: "two runs with the same target, and a promotion of all tables",
        caught_by: Test("sync"),
    }
    SyncCreatesWithoutMark "sync-creates-without-mark" {
        mistake: "`sync` marks a table only after it has created it.",
        violates: "a standby erases no write that it has acknowledged",
        needs: "a program that writes to the standby while `sync` creates its table",
        caught_by: Test("sync"),
    }
    SyncSetsNoMark "sync-sets-no-mark" {
        mistake: "`sync` does not mark a table that exists.",
        violates: "a standby erases no write that it has acknowledged",
        needs: "a program that writes to an adopted table",
        caught_by: Test("sync"),
    }
    SyncLooksOnlyBeforeMark "sync-looks-only-before-mark" {
        mistake: "`sync` looks for items in a target only before it has marked the table.",
        violates: "a standby erases no write that it has acknowledged",
        needs: "a write to an empty table while `sync` takes it",
        caught_by: Test("sync"),
    }
    SyncMarksOnRestart "sync-marks-on-restart" {
        mistake: "`sync` marks a table of an earlier run before it sees a write at the source.",
        violates: "the primary takes writes",
        needs: "writers that have moved to a table without a mark, and no promotion",
        caught_by: Test("sync"),
    }
    SyncOpensBeforeNotice "sync-opens-before-notice" {
        mistake: "A promotion lets other writers in while writes of `sync` are on their way.",
        violates: "a standby erases no write that it has acknowledged",
        needs: "a program that writes to the standby during a promotion under load",
        caught_by: Test("sync"),
    }
    StandbyTakesWrites "standby-takes-writes" {
        mistake: "A router ignores the mark of a standby.",
        violates: "a standby erases no write that it has acknowledged",
        needs: "a program that writes to a standby",
        caught_by: Test("router"),
    }
    StandbyBatchHalfApplied "standby-batch-half-applied" {
        mistake: "A router refuses only the part of a batch that names a standby.",
        violates: "a refused request changes nothing",
        needs: "a batch for a standby and another table",
        caught_by: Test("router"),
    }
    StandbyFromCache "standby-from-cache" {
        mistake: "A router refuses a write because its own copy of the table has the mark.",
        violates: "the primary takes writes",
        needs: "a router that has not heard of a promotion",
        caught_by: Test("router"),
    }
    UnknownTableIsNoStandby "unknown-table-is-no-standby" {
        mistake: "A router looks for the mark only in its own copy of the tables.",
        violates: "a standby erases no write that it has acknowledged",
        needs: "a put through a router that has not heard of a new standby",
        caught_by: Test("router"),
    }
    SyncFollowsItsFollower "sync-follows-its-follower" {
        mistake: "`sync` accepts a source that follows the target.",
        violates: "changes don't circle",
        needs: "runs in both directions",
        caught_by: Test("sync"),
    }
    SyncWholeBeforeRecords "sync-whole-before-records" {
        mistake: "`sync` marks a copy as whole before it has applied the records from the time of the copy.",
        violates: "only `--force` promotes a partial copy",
        needs: "a stream that fails during the copy",
        caught_by: Test("sync"),
    }
    SyncVerifySkipsRecheck "sync-verify-skips-recheck" {
        mistake: "A comparison reports a differing key without reading it again.",
        violates: "`--verify` works under load",
        needs: "writes during a comparison",
        caught_by: Test("sync"),
    }
    SyncChildBeforeParent "sync-child-before-parent" {
        mistake: "`sync` reads a shard beside its unfinished parent.",
        violates: "the target gets every write of the source",
        needs: "a split while `sync` is behind",
        caught_by: Test("sync"),
    }
    SyncChildFromTrimHorizon "sync-child-from-trim-horizon" {
        mistake: "`sync` starts a child at its oldest remaining record.",
        violates: "missed records are reported",
        needs: "a child that is trimmed before its first read",
        caught_by: Test("sync"),
    }
    SyncIgnoresOldPositions "sync-ignores-old-positions" {
        mistake: "`sync` trusts a position at another server after a day without a read.",
        violates: "missed records are reported",
        needs: "a quiet shard and a long pause",
        caught_by: Test("sync"),
    }
    SyncSkipsWaitForStream "sync-skips-wait-for-stream" {
        mistake: "`sync` copies before the stream is enabled.",
        violates: "the target gets every write of the source",
        needs: "a write while the stream is `ENABLING`",
        caught_by: Test("sync"),
    }
    SyncIgnoresVanishedShard "sync-ignores-vanished-shard" {
        mistake: "`sync` takes a shard that has vanished for finished.",
        violates: "missed records are reported",
        needs: "`recover-shard` at the source",
        caught_by: Test("sync"),
    }
    SyncEmptyPageProves "sync-empty-page-proves" {
        mistake: "`sync` takes an empty page for the proof that it has caught up.",
        violates: "a sync that has caught up has every earlier write",
        needs: "a confirmed transaction that is only prepared",
        caught_by: Test("sync"),
    }
    SyncEndedParentProves "sync-ended-parent-proves" {
        mistake: "`sync` takes the end of a parent for the proof of its children.",
        violates: "a sync that has caught up has every earlier write",
        needs: "a split before the proof",
        caught_by: Test("sync"),
    }
    SyncSkipsComparison "sync-skips-comparison" {
        mistake: "Without a proof, `sync` ends when the stream seems to be empty.",
        violates: "a sync that has caught up has every earlier write",
        needs: "a stream that lags",
        caught_by: Test("sync"),
    }
    SyncForgetsUnknownWrites "sync-forgets-unknown-writes" {
        mistake: "`sync` forgets a write with an unknown outcome once its repeat succeeds.",
        violates: "a late write does not stay in the target",
        needs: "a put that lands after a later delete",
        caught_by: Test("sync"),
    }
    SyncTrustsUnprocessedItems "sync-trusts-unprocessed-items" {
        mistake: "`sync` assumes that unprocessed items never land.",
        violates: "a late write does not stay in the target",
        needs: "an unprocessed put that lands after a later delete",
        caught_by: Test("sync"),
    }
    SyncForgetsKilledRound "sync-forgets-killed-round" {
        mistake: "`sync` does not doubt the writes of a round that was killed.",
        violates: "a late write does not stay in the target",
        needs: "a kill while a round's batch is under way",
        caught_by: Test("sync"),
    }
    SyncForgetsKilledCopy "sync-forgets-killed-copy" {
        mistake: "`sync` does not doubt the writes of a copy that was killed.",
        violates: "a late write does not stay in the target",
        needs: "a kill while a copy's batch is under way",
        caught_by: Test("sync"),
    }
    SyncSettlesDoubtsEarly "sync-settles-doubts-early" {
        mistake: "`sync` copies a doubtful key again while the old write can still land.",
        violates: "a late write does not stay in the target",
        needs: "a put that lands two minutes late",
        caught_by: Test("sync"),
    }
    SyncAdoptsAtOnce "sync-adopts-at-once" {
        mistake: "`sync` adopts a table without waiting for the writes of its last owner.",
        violates: "a late write does not stay in the target",
        needs: "a late put of another `sync`",
        caught_by: Test("sync"),
    }
    SyncSkipsPruning "sync-skips-pruning" {
        mistake: "A repeated copy keeps the items that the source lacks.",
        violates: "`--copy-again` repairs the target",
        needs: "a delete among the missed records",
        caught_by: Test("sync"),
    }

    // The controls for tests.
    ResetKeepsChangedItems "reset-keeps-changed-items" {
        mistake: "A reset keeps each table whose record has not changed.",
        violates: "nothing of the earlier state appears after a reset",
        needs: "a write between two resets",
        caught_by: Test("router"),
    }
    ResetKeepsTokens "reset-keeps-tokens" {
        mistake: "A router remembers the tokens of transactions across a reset.",
        violates: "nothing of the earlier state appears after a reset",
        needs: "the same token before and after a reset",
        caught_by: Test("router"),
    }
    ConsoleControlsUnchecked "console-controls-unchecked" {
        mistake: "The console shows the recorded calls to every access key.",
        violates: "only an operator can use the controls",
        needs: "a server with controls and access keys",
        caught_by: Test("router"),
    }
    UploadUnchecked "upload-unchecked" {
        mistake: "The console reads a file for a key that may not write to the table.",
        violates: "only a writer can make the server parse a file",
        needs: "access keys",
        caught_by: Test("router"),
    }
    ControlsFollowCors "controls-follow-cors" {
        mistake: "The controls let in the web pages that -cors names.",
        violates: "a web page of another machine can't use the controls",
        needs: "a server with -cors",
        caught_by: Test("router"),
    }
    ResetWithoutConsent "reset-without-consent" {
        mistake: "A reset works on data on disk without --controls.",
        violates: "plain `local` keeps a user's data",
        needs: "a reset of a server with a directory",
        caught_by: Test("router"),
    }

    // Policies, roles and temporary keys.
    PolicyDenyIgnored "policy-deny-ignored" {
        mistake: "An Allow wins against a Deny.",
        violates: "rights hold",
        needs: "a caller with policies or a temporary key",
        caught_by: Test("policy"),
    }
    PolicyUnknownKeyAllows "policy-unknown-key-allows" {
        mistake: "An Allow with an unknown condition key allows.",
        violates: "rights hold",
        needs: "a caller with policies or a temporary key",
        caught_by: Test("policy"),
    }
    PolicyVariableIsPattern "policy-variable-is-pattern" {
        mistake: "A `*` in the value of a variable is a wildcard.",
        violates: "rights hold",
        needs: "a caller with policies or a temporary key",
        caught_by: Test("policy"),
    }
    PolicyOneValueSuffices "policy-one-value-suffices" {
        mistake: "`ForAllValues` holds if one value fits.",
        violates: "rights hold",
        needs: "a caller with policies or a temporary key",
        caught_by: Test("policy"),
    }
    PolicyItemRuleAllowsAll "policy-item-rule-allows-all" {
        mistake: "A statement with a condition on items allows a copy of all items.",
        violates: "rights hold",
        needs: "a caller with policies or a temporary key",
        caught_by: Test("policy"),
    }
    JudgeFirstKeyOnly "judge-first-key-only" {
        mistake: "Only the first partition key of a request is judged.",
        violates: "rights hold",
        needs: "a caller with policies or a temporary key",
        caught_by: Test("dynamodb"),
    }
    JudgeSkipsConditions "judge-skips-conditions" {
        mistake: "The attributes in conditions and filters are not judged.",
        violates: "rights hold",
        needs: "a caller with policies or a temporary key",
        caught_by: Test("dynamodb"),
    }
    JudgeIgnoresFailureValues "judge-ignores-failure-values" {
        mistake: "The item that a failed condition returns is not judged.",
        violates: "rights hold",
        needs: "a caller with policies or a temporary key",
        caught_by: Test("dynamodb"),
    }
    JudgeCopiesDespiteDeny "judge-copies-despite-deny" {
        mistake: "A stream or a restore is allowed although a Deny hides items.",
        violates: "rights hold",
        needs: "a caller with policies or a temporary key",
        caught_by: Test("dynamodb"),
    }
    JudgeGivesOperator "judge-gives-operator" {
        mistake: "A policy allows what needs `operator`.",
        violates: "rights hold",
        needs: "a caller with policies or a temporary key",
        caught_by: Test("dynamodb"),
    }
    JudgeOwnTagsUnguarded "judge-own-tags-unguarded" {
        mistake: "A `minidynamo:` tag needs only `TagResource`.",
        violates: "rights hold",
        needs: "a caller with policies or a temporary key",
        caught_by: Test("dynamodb"),
    }
    GlobalTableDeleted "global-table-deleted" {
        mistake: "`DeleteTable` deletes a table that has replicas in other regions.",
        violates: "no region loses its table or its backups through another one",
        needs: "a global table",
        caught_by: Test("dynamodb"),
    }
    RemovedRegionDecides "removed-region-decides" {
        mistake: "A region whose replica was deleted can still delete the table.",
        violates: "no region loses its table or its backups through another one",
        needs: "a global table",
        caught_by: Test("dynamodb"),
    }
    RegionWishesForAll "region-wishes-for-all" {
        mistake: "One region turns off the protection or the backups that another one wants.",
        violates: "no region loses its table or its backups through another one",
        needs: "a global table",
        caught_by: Test("dynamodb"),
    }
    ProtectedReplicaDeleted "protected-replica-deleted" {
        mistake: "A replica is deleted despite its deletion protection.",
        violates: "no region loses its table or its backups through another one",
        needs: "a global table",
        caught_by: Test("dynamodb"),
    }
    ReplicaWithoutVoter "replica-without-voter" {
        mistake: "A table gets a replica although one zone has the majority of a shard.",
        violates: "a global table survives the loss of a region",
        needs: "a global table",
        caught_by: Test("dynamodb"),
    }
    CutKeyFileWidens "cut-key-file-widens" {
        mistake: "A key or role that is cut off is accepted.",
        violates: "rights hold",
        needs: "a caller with policies or a temporary key",
        caught_by: Test("dynamodb"),
    }
    TokenOfOtherKey "token-of-other-key" {
        mistake: "A session token works with any access key id.",
        violates: "rights hold",
        needs: "a caller with policies or a temporary key",
        caught_by: Test("dynamodb"),
    }
    TokenOutlivesItsEnd "token-outlives-its-end" {
        mistake: "A temporary key works after its end.",
        violates: "rights hold",
        needs: "a caller with policies or a temporary key",
        caught_by: Test("dynamodb"),
    }
    TokenRevived "token-revived" {
        mistake: "A key or role that is made again revives its temporary keys.",
        violates: "rights hold",
        needs: "a caller with policies or a temporary key",
        caught_by: Test("dynamodb"),
    }
    TagsWithoutTagSession "tags-without-tag-session" {
        mistake: "A session gets tags without `sts:TagSession`.",
        violates: "rights hold",
        needs: "a caller with policies or a temporary key",
        caught_by: Test("dynamodb"),
    }
    WebTokenUnsigned "web-token-unsigned" {
        mistake: "A web token's signature is not checked.",
        violates: "rights hold",
        needs: "a caller with policies or a temporary key",
        caught_by: Test("dynamodb"),
    }
    WebTokenAnyAudience "web-token-any-audience" {
        mistake: "A web token for another audience is accepted.",
        violates: "rights hold",
        needs: "a caller with policies or a temporary key",
        caught_by: Test("dynamodb"),
    }
    UnknownWriteIsUnprocessed "unknown-write-is-unprocessed" {
        mistake: "A batch calls a write unprocessed whose outcome is unknown.",
        violates: "an unprocessed write was not applied",
        needs: "a batch of which one shard answers too late",
        caught_by: Ci("items", "batches-tell-the-truth"),
    }
    FailedReadIsFree "failed-read-is-free" {
        mistake: "A read that fails does not pay for what it has read.",
        violates: "limits hold",
        needs: "a key with a limit, and large items",
        caught_by: Test("router"),
    }
    StoredSizeIsFree "stored-size-is-free" {
        mistake: "A transaction does not pay the capacity that it reports.",
        violates: "limits hold",
        needs: "a key with a limit, and large items",
        caught_by: Test("router"),
    }
    ThrottledWriteReads "throttled-write-reads" {
        mistake: "A throttled write reads its item to report its capacity.",
        violates: "limits hold",
        needs: "a key with a limit, and large items",
        caught_by: Test("router"),
    }
    PolicyMissesOwnArn "policy-misses-own-arn" {
        mistake: "A Deny misses the account of responses, and the region's partition.",
        violates: "rights hold",
        needs: "a caller with policies or a temporary key",
        caught_by: Test("policy"),
    }
    SearchIgnoresLimits "search-ignores-limits" {
        mistake: "A search passes conditions on items and attributes.",
        violates: "rights hold",
        needs: "a caller with policies or a temporary key",
        caught_by: Test("dynamodb"),
    }
    TriggerHasNoTags "trigger-has-no-tags" {
        mistake: "A trigger is judged without its tags.",
        violates: "rights hold",
        needs: "a caller with policies or a temporary key",
        caught_by: Test("dynamodb"),
    }
    ArchiveJudgedByName "archive-judged-by-name" {
        mistake: "A restore is judged only by today's table of that name.",
        violates: "rights hold",
        needs: "a caller with policies or a temporary key",
        caught_by: Test("router"),
    }
    TriggerTakesAnyFunction "trigger-takes-any-function" {
        mistake: "An update of a trigger is not judged with its new function.",
        violates: "rights hold",
        needs: "a caller with policies or a temporary key",
        caught_by: Test("router"),
    }
    KeyWorksWithoutItsPolicy "key-works-without-its-policy" {
        mistake: "A key works although one of its policies has never loaded.",
        violates: "rights hold",
        needs: "a damaged policy",
        caught_by: Test("dynamodb"),
    }
    LeakyPolicyLoads "leaky-policy-loads" {
        mistake: "A policy is used although a mistake makes it allow more than its author meant.",
        violates: "rights hold",
        needs: "a Deny with a misspelt action",
        caught_by: Test("policy"),
    }
    MistakeKeepsRevokedKey "mistake-keeps-revoked-key" {
        mistake: "A mistake in the file of access keys keeps a key that it no longer lists.",
        violates: "rights hold",
        needs: "a mistake beside a revocation",
        caught_by: Test("dynamodb"),
    }
    WebTokenAnyParty "web-token-any-party" {
        mistake: "A web token's `azp` is ignored despite `use_azp`.",
        violates: "rights hold",
        needs: "a caller with policies or a temporary key",
        caught_by: Test("dynamodb"),
    }
    WebTokenAnyRole "web-token-any-role" {
        mistake: "A web token gets a role that it does not list.",
        violates: "rights hold",
        needs: "a caller with policies or a temporary key",
        caught_by: Test("dynamodb"),
    }
    WebTokenAnyDuration "web-token-any-duration" {
        mistake: "A session lasts longer than its web token allows.",
        violates: "rights hold",
        needs: "a caller with policies or a temporary key",
        caught_by: Test("dynamodb"),
    }
    TokenOutlivesItsTrust "token-outlives-its-trust" {
        mistake: "A temporary key works although its role no longer trusts its holder.",
        violates: "rights hold",
        needs: "a caller with policies or a temporary key",
        caught_by: Test("dynamodb"),
    }
    TokenHasNoIssueTime "token-has-no-issue-time" {
        mistake: "A Deny on `aws:TokenIssueTime` misses a temporary key.",
        violates: "rights hold",
        needs: "a caller with policies or a temporary key",
        caught_by: Test("dynamodb"),
    }
    WebTokenEnded "web-token-ended" {
        mistake: "A web token works after its end.",
        violates: "rights hold",
        needs: "a caller with policies or a temporary key",
        caught_by: Test("dynamodb"),
    }
    KeyOutlivesItsEnd "key-outlives-its-end" {
        mistake: "An access key works after its `expires`.",
        violates: "rights hold",
        needs: "a caller with policies or a temporary key",
        caught_by: Test("router"),
    }
    UnjudgedTableOpens "unjudged-table-opens" {
        mistake: "A caller with policies opens a table that was not judged.",
        violates: "rights hold",
        needs: "a caller with policies or a temporary key",
        caught_by: Test("router"),
    }
    ReplacedTableKeepsVerdict "replaced-table-keeps-verdict" {
        mistake: "A verdict also holds for a new table with the same name.",
        violates: "rights hold",
        needs: "a caller with policies or a temporary key",
        caught_by: Test("router"),
    }
    RetriesSharedByCallers "retries-shared-by-callers" {
        mistake: "Two callers with policies share the identities of writes and transactions.",
        violates: "rights hold",
        needs: "a caller with policies or a temporary key",
        caught_by: Test("router"),
    }
    EveryKeyAssumesTls "every-key-assumes-tls" {
        mistake: "The policies of a real key see TLS on a plain connection.",
        violates: "rights hold",
        needs: "a caller with policies or a temporary key",
        caught_by: Test("router"),
    }
    HiddenTableByPolicy "hidden-table-by-policy" {
        mistake: "A policy allows an index table by its own name.",
        violates: "rights hold",
        needs: "a caller with policies or a temporary key",
        caught_by: Test("router"),
    }

    // The scheduler.
    FirstComeFirstServed "first-come-first-served" {
        mistake: "All requests wait in one queue.",
        violates: "a light client stays quick beside a flood",
        needs: "a flood that fills the window",
        caught_by: Ci("neighbours", "light-stays-quick"),
    }
    BegunRequestDropped "begun-request-dropped" {
        mistake: "A request whose input has ended is refused although it has had a turn.",
        violates: "nothing that has begun is dropped",
        needs: "a batch in a long queue, whose client closes its side",
        caught_by: Test("environment"),
    }
    BackgroundStarves "background-starves" {
        mistake: "Background work runs only while there are no clients.",
        violates: "background work advances under load",
        needs: "a backfill or a repair beside clients",
        caught_by: Ci("neighbours", "background-advances"),
    }

    // The client.
    AnyWriteRepeated "any-write-repeated" {
        mistake: "After an unknown outcome, the client repeats any of DynamoDB's operations.",
        violates: "a write takes effect at most once",
        needs: "a lost answer to a write without an identity",
        caught_by: Test("client"),
    }
    CommandRepeatsAnyWrite "command-repeats-any-write" {
        mistake: "A command that waits for the cluster repeats any call whose outcome is unknown.",
        violates: "a write takes effect at most once",
        needs: "a lost answer to a write without an identity",
        caught_by: Test("minidynamo"),
    }
    ClientDenies "client-denies" {
        mistake: "The client says of a write whose answer was lost that it was not applied.",
        violates: "what was reported as not applied is seen",
        needs: "routers that fall, or connections to them that break, under load",
        caught_by: Soak("elections"),
    }
}
