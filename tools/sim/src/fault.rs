//! The kinds of faults.

/// Declares the kinds of faults with their names.
macro_rules! kinds {
    ($($(#[$doc:meta])* $kind:ident = $name:literal,)*) => {
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Kind {
            $($(#[$doc])* $kind,)*
        }

        impl Kind {
            pub const ALL: &'static [Self] = &[$(Self::$kind,)*];

            /// The name for reports.
            pub fn name(self) -> &'static str {
                match self {
                    $(Self::$kind => $name,)*
                }
            }
        }
    };
}

kinds! {
    /// A data node is killed and restarted.
    KillNode = "node killed",
    /// A data node is asked to stop, transfers its leaderships and is restarted.
    StopNode = "node stopped",
    /// A data node's machine loses power.
    PowerNode = "power of a node",
    /// The machines of all data nodes lose power.
    PowerAll = "power of all nodes",
    /// All data nodes and routers are killed and restarted at once.
    KillAll = "all processes killed",
    /// A machine loses power in the middle of a disk operation.
    DoomDisk = "power during a write",
    /// A stopped data node loses its log but keeps its identity and its state. At most once per
    /// run.
    LoseLog = "log lost",
    /// For some seconds, each new leader of a shard is cut off from the other nodes soon after its
    /// election, until the next one is elected.
    HuntLeaders = "leaders hunted",
    /// For some seconds, routers are killed or paused in the middle of transactions that they
    /// coordinate.
    HuntCoordinators = "coordinators hunted",
    /// For some seconds, the ledger loses entries of transactions that only some of their shards
    /// have committed. Usually their coordinators are hit too.
    LoseEntries = "ledger entries lost",
    /// The same, but the entries are pending again, as in a backup.
    RestoreEntries = "ledger entries pending again",
    /// A data node is paused for a while.
    PauseNode = "node paused",
    /// A data node is paused for about as long as an election takes. It continues before it
    /// receives the messages that the others have sent meanwhile.
    PauseBehindCut = "node paused behind a cut",
    /// A leader and another data node can't reach each other. Then a third node is killed and
    /// restarted at once, and the leader does not notice.
    RestartBehindCut = "node restarted behind a cut",
    /// A data node is asked to stop, and transfers its leaderships, while it receives nothing from
    /// other nodes.
    StopBehindCut = "node stopped behind a cut",
    /// A router is killed and restarted.
    KillRouter = "router killed",
    /// A router is asked to stop and is restarted.
    StopRouter = "router stopped",
    /// A router is paused for a while.
    PauseRouter = "router paused",
    /// One host receives nothing from another.
    CutOneWay = "one-way cut",
    /// Two hosts receive nothing from each other.
    CutBothWays = "two-way cut",
    /// A node receives nothing, not even from ZooKeeper.
    CutOffNode = "node cut off",
    /// A node receives nothing from the hosts of other nodes, but still from routers that run alone.
    CutNodeFromNodes = "node cut from nodes",
    /// No node receives messages of other nodes.
    CutMajority = "majority cut",
    /// Packets are lost and retransmitted.
    LossyNetwork = "lossy network",
    /// Packets are delayed for seconds.
    StallingNetwork = "stalling network",
    /// All packets take longer.
    SlowNetwork = "slow network",
    /// All packets to and from one router take longer, each by a different time.
    FarRouter = "router far away",
    /// Connections break.
    ResetConnections = "connections reset",
    /// Messages between replicas are lost.
    LoseMessages = "messages lost",
    /// Messages between replicas arrive twice.
    DoubleMessages = "messages doubled",
    /// Messages between replicas overtake each other.
    DelayMessages = "messages reordered",
    /// Requests arrive at data nodes later, and overtake each other.
    DelayRequests = "requests delayed",
    /// Requests arrive at data nodes twice.
    DoubleRequests = "requests doubled",
    /// A node's disk is slow.
    SlowDisk = "slow disk",
    /// A node's disk hangs.
    HungDisk = "disk hangs",
    /// A node applies slowly.
    SlowApply = "slow apply",
    /// A node's disk returns an error.
    DiskError = "disk error",
    /// A node's disk has no room for its log for a while. Restarts don't help.
    DiskFull = "disk full",
    /// A node's state store can't be made durable.
    StoreError = "store error",
    /// A write to a node's state store fails.
    StoreWriteError = "store write error",
    /// A node's state store has no room for a while. Restarts don't help.
    StoreFull = "store full",
    /// The disks of all nodes are full for a while.
    FullDisks = "disks of all nodes full",
    /// Until all faults end, the disks of all nodes have little room, which change logs use up.
    NearlyFullDisks = "disks of all nodes nearly full",
    /// The state stores of all nodes fail.
    FailedStores = "stores of all nodes fail",
    /// The disks of all nodes hang for some seconds.
    HungDisks = "disks of all nodes hang",
    /// All wall clocks are a year ahead for some minutes.
    WrongTime = "all clocks a year ahead",
    /// A wall clock jumps.
    ClockJump = "clock jump",
    /// A node's wall clock is set far ahead for some seconds, so that everything a shard remembers
    /// seems expired.
    ClockLeap = "clock leap",
    /// A node's wall clock is set an hour ahead or back for some seconds.
    NodeHour = "clock of a node an hour off",
    /// A router's wall clock is set an hour ahead or back for some seconds.
    RouterHour = "clock of a router an hour off",
    /// A clock runs too fast or too slowly.
    ClockDrift = "clock drift",
    /// A clock runs slightly too fast or too slowly, within the tolerance of leases.
    SlightDrift = "slight clock drift",
    /// A host receives nothing from ZooKeeper.
    CutCoordination = "coordination cut",
    /// A majority of the nodes and a router receive nothing from ZooKeeper for longer than the
    /// session timeout.
    CutCoordinationWidely = "coordination cut widely",
    /// For a while, after each creation of a table, a router and majorities of the table's shards
    /// are cut off from ZooKeeper until the table is deleted.
    DeleteBehindCut = "deletion behind a cut",
    /// The table that all clients use is missing in ZooKeeper for some seconds, as after a restore
    /// from an old backup.
    HideTable = "table not listed",
    /// The record of the table that all clients use is set back to "being created", as in an old
    /// backup.
    ResetTable = "table being created again",
    /// ZooKeeper loses the table that all clients use, and the controller lists it again.
    LoseTable = "table lost",
    /// ZooKeeper loses the operator's own table, which is deleted once it is listed again.
    LoseAndDelete = "table lost and deleted",
    /// ZooKeeper loses a table that has a global index, and sometimes its index table too.
    LoseIndexed = "table with an index lost",
    /// An operator tries to forget a node.
    ForgetNode = "node forgotten",
    /// ZooKeeper has no majority.
    StopCoordination = "coordination stopped",
    /// ZooKeeper is unreliable: requests and answers are lost, writes are applied late, sessions
    /// end, servers lag.
    FlakyCoordination = "coordination flaky",
    /// Many writes to ZooKeeper seem lost but are applied up to three seconds later.
    LateWrites = "coordination writes late",
    /// A bit flips in the log of a stopped data node. At most once per run.
    DamageLog = "log damaged",
    /// The items of one replica become unreadable. Writes reach them.
    HoleInOne = "hole in one replica",
    /// Two replicas of a shard get holes among their items, which writes reach.
    HolesInTwo = "holes in two replicas",
    /// All replicas, or an only copy, get a hole that only scans reach. It ends after some seconds.
    HolesInAll = "holes in all replicas",
    /// One, two or all replicas fail the check of their content. If all do, that ends after some seconds.
    WrongContent = "wrong content",
    /// An operator moves replicas.
    MoveReplicas = "replicas moved",
    /// The record of the table that all clients use is restored from before its replicas moved.
    RestoreTable = "old placement restored",
    /// The clock of the first data node is a day ahead or behind. The others stay right.
    FirstNodeDay = "first node a day off",
    /// A node's wall clock is set an hour back. The others stay right.
    NodeBehind = "clock of a node an hour behind",
    /// One shard of a global index has no majority until all faults end.
    IndexOutage = "index shard unavailable",
    /// ZooKeeper has no majority for a minute. Meanwhile the state store of each node fails, one
    /// after the other.
    FailedStoresInOutage = "stores fail without coordination",
    /// ZooKeeper is down for longer than shards remember requests. All routers but one restart
    /// meanwhile.
    LongOutage = "long outage of coordination",
    /// A server's wall clock is set up to two seconds off, and stays so.
    ClockSkew = "clock skew",
    /// All wall clocks are a year ahead for some seconds. At most once per run.
    BriefWrongTime = "all clocks briefly a year ahead",
    /// Prepares and commits arrive at data nodes much later.
    DelayPhases = "prepares and commits delayed",
    /// Requests to the backup store take longer, some until they time out.
    SlowBackupStore = "backup store slow",
    /// Requests to the backup store fail, and answers to writes are lost.
    FlakyBackupStore = "backup store flaky",
    /// Writes to the backup store seem to fail, and land up to three seconds later.
    LateBackupStore = "backup store writes late",
    /// All requests to the backup store fail.
    AbsentBackupStore = "backup store away",
    /// An operator appends a backup key to the routers' files, one after the other.
    NewBackupKey = "new backup key",
    /// One router or all have old backup keys, only the newest, a foreign one, or none.
    WrongBackupKeys = "wrong backup keys",
    /// The record of a table with archives is restored from some seconds ago.
    RestoreArchives = "old archives restored",
    /// Two nodes are down, and an operator recovers a shard with archives from the third. At most
    /// once per run.
    RecoverShard = "shard recovered",
    /// Routers get no answers to their writes while a shard copies itself. So they repeat them in
    /// its children.
    LoseAnswersInSplit = "answers lost in splits",
    /// One or all nodes of the next split lose power, about when they start the children.
    PowerInSplit = "power in a split",
    /// A follower misses the next split, sometimes until it is replaced.
    NodeMissesSplit = "node misses a split",
    /// All routers are killed when the next split is proposed, so its driver dies.
    RoutersDieInSplit = "routers killed in a split",
    /// ZooKeeper loses its majority when the next split is proposed.
    OutageInSplit = "coordination stopped in a split",
    /// Two nodes go down in a split, and an operator recovers the shard from the third. Sometimes
    /// ZooKeeper first gets the shards from before all splits. At most once per run.
    RecoverInSplit = "shard recovered in a split",
    /// A follower is killed when the next split is proposed. It returns with a disk that is full, or
    /// too full for a copy.
    FullDiskInSplit = "disk full in a split",
    /// Two nodes go down, and an operator recovers an upper child from the third. Then the recovered
    /// shard splits. At most once per run.
    RecoverChild = "child recovered and split",
    /// The servers of a region reach neither the other regions nor ZooKeeper.
    CutRegion = "region cut off",
    /// The machines of a region lose power.
    PowerRegion = "power of a region",
    /// Some connections of a data node deliver nothing, and the others go on.
    StallConnections = "connections stalled",
    /// A leader exchanges no messages of Raft with the others, and its clock is so slow that it does
    /// not notice.
    StrandLeader = "leader stranded",
    /// The same for the next leader in a joint configuration. The voter that leaves stays with it.
    StrandInMove = "leader stranded in a move",
    /// The same for the next leader that proposes a split.
    StrandInSplit = "leader stranded in a split",
    /// A process of the last release's level is stopped, and starts with the current one. In a
    /// scenario with this fault, all processes begin with the old level.
    Upgrade = "process upgraded",
}
