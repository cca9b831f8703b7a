//! Lists the public items of the releases 3bf0cfc and 45a35dd, which programs use. All of them must exist in every
//! later release: a renamed item leaves a deprecated alias.
//!
//! A renamed tuple struct must keep its constructor, and the variants of a renamed enum must remain importable.
//!
//! If this file does not compile, restore the missing name. Add new items when they have been released.

#![allow(deprecated, unused_imports, reason = "this only checks that the names exist")]

/// Checks the fields `{ }`, the variants `[ ]`, and the methods and constants `( )` of types.
macro_rules! members {
    ($($type:ident $({ $($field:ident)+ })? $([ $($variant:ident)+ ])? $(( $($item:ident)+ ))?;)+) => {$(
        const _: fn() = || {
            $($(let _ = |it: &$type| { let _ = &it.$field; };)+)?
            $($(let _ = |it: &$type| matches!(it, $type::$variant { .. });)+)?
            $($(let _ = $type::$item;)+)?
        };
    )+};
}

mod check {
    use cartwheel_check::{
        Copies, Copy, Diverged, DivergedKey, Explanations, History, Insight, Lost, LostWrite, Operation,
        Outcome, Superseded, SupersededVersion, Verdict, WriteId, check_history, diverged, false_siblings,
        judge, lost, refused_but_done, resurrected,
    };
    members! {
        Copy { node versions };
        Diverged { key copies };
        DivergedKey { key copies };
        Explanations { cause may_return } ( NONE );
        History ( record write writes acked );
        Insight { cause may_return } ( NONE );
        Lost { write instead why };
        LostWrite { write instead why };
        Operation { id client key seen deletes what outcome ended_ns acked_by };
        Outcome [ Acked Refused Unknown ];
        Superseded { old };
        SupersededVersion { old successor };
        Verdict { acked_writes lost diverged resurrected false_siblings explained refused_but_done }
            ( is_green );
    }
}

mod core {
    use cartwheel_core::{
        AdminOp, AdminReply, AdminRequest, Answer, BackgroundStatus, Boot, ClientError, ClientOp,
        ClientReply, ClientRequest, Condition, Config, ConfigError, Event, Healing, Input, Invalid, Key,
        Needs, Node, Outbox, Output, Quorum, QuorumKind, ReadOptions, Status, Unfit, UnmetCondition,
        WriteOptions,
    };
    members! {
        AdminOp [ Stage Clear Plan Commit SetProps ResetProps CreateType ActivateType SetTypeProps
            SetMetadata ];
        AdminReply { call result };
        AdminRequest { call op };
        Answer { siblings seen dot by } ( new context );
        BackgroundStatus { rate p99 accesses };
        Boot { store number continuous_since owed cluster seed } ( life );
        ClientError [ Invalid Overloaded Timeout QuorumUnmet Unfit NotAMember StorageFailed NoType
            Refused SiblingsTooLarge ];
        ClientOp [ Get Put Update ];
        ClientReply { call result };
        ClientRequest { call request key op timeout };
        Condition [ NoneMatch NotModified ] ( unfit unmet );
        Config { node contact founders ring shares n r w policy request_timeout replica_timeout
            forward_timeout suspect_after swim_interval probe_interval hint_interval hint_batch_max
            hint_bytes_max anti_entropy_interval gossip_interval start_wait handoff_interval
            handoff_batch_max reap_after background_latency_target background_window background_rate_min
            background_rate_max past_entries_max requests_max storage_inflight_max request_memory_max
            flaw siblings_bytes_max digest_reply_bytes_min healing } ( new rules validate
            effective_props );
        ConfigError [ Replicas Quorum BackgroundRates Zero ];
        Event [ SloppyWrite HintStored HintRefused HintDelivered HintRedirected SiblingsRead
            ReadRepair AntiEntropyRepair Forwarded RequestRepeated Suspected Alive BackgroundThrottled
            BackgroundRecovered StorageFailed MemberChanged RingChanged RingSuperseded PartitionReceived
            HandedOver PartitionRecovered Foreign LastWriteWins Reaped RecordDamaged RecordMended
            MetadataChanged SiblingsLarge SiblingRefused OldCopy ];
        Healing { anti_entropy read_repair hints };
        Input [ Client Peer Storage Timeout Admin Coverage ];
        Invalid [ Quorum Replicas OneValue ];
        Key ( DEFAULT_TYPE new typed before token bucket_type bucket key );
        Needs { n total homes sloppy } ( of_read of_write validate );
        Node ( new handle next_timeout status );
        Outbox ( new drain outputs );
        Output [ Reply AdminReply Contact Send Storage Event StartOver Coverage ];
        Quorum [ Default One Majority All Count ] ( resolve );
        QuorumKind [ R Pr W Pw ];
        ReadOptions { r pr node_confirms notfound_ok basic_quorum sloppy n };
        Status ( node cluster cluster_digest rules rules_of_type serves oldest_ring requests_running
            listings_running storage_in_flight suspected down swim_ignored hints background
            anti_entropy_idle fetches keys_repaired handoff_open records_given reaped mending recovering
            hints_idle membership_idle effective_props effective_props_of_type held_back boot_id unheard
            );
        Unfit [ Found NotFound Modified ];
        UnmetCondition [ Found NotFound Modified ];
        WriteOptions { w pw dw node_confirms sloppy n condition };
    }
    use cartwheel_core::Invalid::{OneValue, Replicas};
    use cartwheel_core::Unfit::Modified;
    use cartwheel_core::replica::{Refused::MovedOn, Settled::KeepRecord, Written::Changed};
    use cartwheel_sim::{Lived::Born, scenario::Deed::AddBlindly, workload::Next::Think};
}

mod core_anti_entropy {
    use cartwheel_core::anti_entropy::{
        LEAVES_PER_STEP, Leaf, MerkleTree, NODES_PER_STEP, TreeHash, TreeNode,
    };
    members! {
        Leaf ( of tokens );
        MerkleTree ( replace hash child_hashes );
        TreeNode ( ROOT new level index leaf children );
    }
}

mod core_boundary {
    use cartwheel_core::boundary::{
        AdminOp, AdminReply, AdminRequest, Answer, ClientError, ClientOp, ClientReply, ClientRequest,
        Condition, Event, Input, Invalid, Outbox, Output, Quorum, QuorumKind, ReadOptions, Unfit,
        UnmetCondition, WriteOptions,
    };
}

mod core_canonical {
    use cartwheel_core::canonical::CanonicalBytes;
    members! {
        CanonicalBytes ( as_slice clear );
    }
}

mod core_coverage {
    use cartwheel_core::coverage::{
        CoverageError, CoverageMessage, CoverageOp, CoverageReply, CoverageRequest, ENTRIES_PER_PAGE_MAX,
        Entry, EntryPage, Found, Indexer, LISTINGS_MAX, Listing, PAGE_BYTES_MAX, Part, Query, Refusal, Scan,
        Span, TIMEOUT, index_entries,
    };
    members! {
        CoverageError [ Uncovered Timeout Overloaded NotAMember NoType ];
        CoverageMessage [ Ask Answer ];
        CoverageOp [ Begin Next Cancel ];
        CoverageReply { call result };
        CoverageRequest { call op };
        Entry { term key } ( bytes );
        EntryPage { entries next };
        Found { entries next };
        Listing { query after limit timeout };
        Part { entries is_last };
        Query [ Buckets Keys Index ] ( bucket_type );
        Refusal [ NotHere Overloaded StorageFailed ];
        Scan { query partitions after limit } ( most covers );
        Span { from to } ( contains );
    }
}

mod core_datatype {
    use cartwheel_core::datatype::{
        Count, Counter, DEFERRED_MAX, DEPTH_MAX, DataType, Deferred, DotSet, Entry, Field, FieldKind,
        FieldOp, FieldValue, Flag, FlagOp, Held, Hll, Kind, Map, MapOp, MergedValue, Mutation, Op,
        PRECISION_DEFAULT, PRECISION_MAX, PRECISION_MIN, REQUESTS_MAX, Recent, Refusal, Register, Removal,
        Removed, Set, SetOp, State,
    };
    members! {
        Count { counter increments decrements recent };
        Counter ( value );
        DataType ( new from_parts clock state deferred kind merge apply value_bytes with_values );
        Deferred ( len is_empty );
        DotSet ( dots );
        Entry { presence value };
        Field { name kind };
        FieldKind [ Counter Register Map Flag Set ];
        FieldOp [ Counter Register Map Flag Set ] ( kind );
        FieldValue [ Counter Register Map Flag Set ] ( kind );
        Flag ( is_on );
        FlagOp [ Enable Disable ];
        Held { value } ( of of_any );
        Hll ( new from_registers precision registers );
        Kind [ Counter Set Map Hll GSet ];
        Map ( depth );
        MapOp { removes updates };
        MergedValue { value } ( of of_any );
        Mutation { op context };
        Op [ Counter Set Map Hll GSet ] ( kind value_bytes depth with_values );
        Recent { request amount };
        Refusal [ NoElement NoField TooDeep TooManyDeferred ];
        Register ( value );
        Removal { path removed };
        Removed [ Field Element Flag ];
        Set ( elements );
        SetOp { adds removes };
        State [ Counter Set Map Hll GSet ];
    }
    use cartwheel_core::datatype::Removed::Element;
    const _: fn(Deferred) -> Deferred = |Deferred(removals)| Deferred(removals);
}

mod core_flaw {
    use cartwheel_core::flaw::{Flaw, UnknownFlaw};
    members! {
        Flaw [ AmnesiaReusesActor ReapIgnoresFallbacks ReapWithHomeDown ReapOnQuorum HandoffToSelf
            HintsBoundToNode FallbackAsleepAfterRestart ActorFromClock ReceiveKeepsIncarnation
            VectorsWithoutDots PruneOnReceive TieByArrival RepairTreatsMissingAsStale WCountsPartitions
            MetadataTiePrefersLocal IncarnationFromClock ClaimIgnoresWrap ForwardRawPut
            RetryNewCoordinator ErrorsAreVotes LateForwardIsNew HintsForSuspectsOnly
            RepairFromOwnCopyOnly EqualCopiesDiffer ContextOfLaterWrites RecoveryForgottenByRestart
            CopyTakenForLatest RemainsTakenForLatest ] ( ALL name NOT_SHOWN );
    }
}

mod core_id {
    use cartwheel_core::id::{CallId, ClusterId, NodeId, OpId, RequestId, StoreId};
    members! {
        NodeId ( from_name );
    }
}

mod core_membership {
    use cartwheel_core::membership::{
        BootConflict, BootId, Bucket, BucketType, Change, Cluster, ClusterDigest, Contact, Datatype,
        Departure, EffectiveProps, HLL_PRECISION_DEFAULT, HLL_PRECISIONS, LastBoot, METADATA_BYTES_MAX,
        METADATA_ENTRIES_MAX, METADATA_NAME_BYTES_MAX, Member, MemberStatus, Members, Metadata,
        MetadataError, NotReadyReason, OTHER_NAME_BYTES_MAX, OTHERS_BYTES_MAX, OTHERS_BYTES_OF_ALL_MAX,
        OTHERS_MAX, Opaque, Others, PROPS_BUCKETS_MAX, PROPS_NAME_BYTES_MAX, PeerAdmission, Plan, PlanError,
        Progress, Props, PropsError, Register, Rules, Share, StoreMark, SwimIgnored, TYPES_MAX, TypeError,
        UnknownProps,
    };
    members! {
        BootConflict { by is_proven };
        BootId { store life };
        Bucket { bucket_type name } ( of );
        BucketType { is_active props };
        Change [ Join Reshare Leave Replace Remove ];
        Cluster { members ring staged fence n founding props types metadata } ( founded unheard
            is_same_cluster digest merge status there active claimants all_have_seen to_receive
            transfers set_contact metadata_of set_metadata stage clear plan commit props_of rules
            rules_of rules_of_type set_props reset_props has_type props_of_type props_with_type
            create_type activate_type set_type_props new_node is_gone is_active remaining_nodes has_seen
            missing_partitions replica_counts fetches id effective_props effective_props_of
            effective_props_of_type restored forget_address rename );
        Contact { name address };
        Datatype [ Counter Set Map Gset Hll ] ( ALL name );
        Departure [ Alive Dead ];
        EffectiveProps { n r w pr pw dw node_confirms notfound_ok basic_quorum policy datatype
            hll_precision write_once } ( with );
        LastBoot { number lives } ( new is outdates merge includes );
        Member { status contact share progress boots lost } ( covers merge );
        MemberStatus [ Joining Member Leaving Left Removed ] ( is_active is_gone );
        Members ( len is_empty has_gone get contains_key iter keys values merge );
        MetadataError [ TooMany Name TooLong ];
        NotReadyReason [ Starting Occupied OldCopy ];
        Others ( is_empty get insert iter len bytes );
        PeerAdmission ( SILENCE_MAX admit heard ended );
        Plan { changes before after ring } ( moves );
        PlanError [ UnknownNode Status Weight TooFewMembers NothingToDo Moving Changed Props NotKept
            NotAMember Type Metadata OldRelease ] ( OLD_RELEASE );
        Progress { seen received };
        Props { n_val r w pr pw dw node_confirms notfound_ok basic_quorum allow_mult last_write_wins
            datatype hll_precision write_once others } ( over check );
        PropsError [ Replicas Quorum Name TooMany Datatype Precision Unfit Others NoType ];
        Rules { n r w pr pw dw node_confirms notfound_ok basic_quorum policy datatype hll_precision
            write_once } ( with );
        Share { weight zone } ( claimant );
        StoreMark { store boot commits } ( lacks );
        SwimIgnored { malformed strangers };
        TypeError [ Default Undefined AlreadyActive NotActive Name TooMany Props ];
        UnknownProps ( is_empty get insert iter len bytes );
    }
    const _: fn(Opaque) -> Opaque = |Opaque(bytes)| Opaque(bytes);
}

mod core_message {
    use cartwheel_core::message::{
        AntiEntropyMessage, ForwardMessage, LivenessMessage, MembershipMessage, Message, ReapMessage,
        ReplicaError, ReplicaMessage,
    };
    members! {
        AntiEntropyMessage [ Compare Differ Keys KeysDiffer ];
        ForwardMessage [ Request Accepted Reply ];
        LivenessMessage [ Ping Pong ];
        MembershipMessage [ Digest State Greeting Occupied ];
        Message [ Replica Forward Liveness AntiEntropy Membership Reap Swim Coverage ];
        ReapMessage [ Ask Agree Drop ];
        ReplicaError [ Overloaded Recovering Differs Fenced Storage ];
        ReplicaMessage [ Read ReadReply Write Confirm WriteReply Held ReadDigest DigestReply ] (
            acknowledges );
    }
}

mod core_replica {
    use cartwheel_core::replica::{
        AfterLastHint, Change, HintTotal, REAP_BATCH_MAX, Record, Refused, Settled, Update, UpdateError,
        Write, WriteContent, Written,
    };
    members! {
        AfterLastHint [ KeepRecord DropRecord ];
        Change { siblings dot newly_owed };
        HintTotal { keys bytes };
        Record { siblings last_dot hints };
        Refused [ NotFound MovedOn Mutation Spent ];
        Settled [ KeepRecord DropRecord ];
        Update [ Coordinate Merge Owe Redirect Confirm Drop Settle Salvage CoordinateWithin ] (
            apply write );
        UpdateError [ NotFound MovedOn Mutation Spent SiblingsTooLarge ];
        Write { request context value written_at };
        WriteContent [ Value Changed ] ( value_bytes );
        Written [ Value Changed ] ( value_bytes );
    }
}

mod core_ring {
    use cartwheel_core::ring::{
        Claimant, HOMES_MAX, Move, Moves, PREFERENCE_LIST_MAX, Partition, Phase, Placement, PreferenceList,
        Ring, RingEpoch, RingError, RingVersion, Shares, Token, claim, claim_homes,
    };
    members! {
        Claimant { node weight zone };
        Move { partition from to };
        Moves { moves shares } ( between );
        Partition ( index );
        Phase [ Copying Switching ];
        Placement { list joint } ( homes );
        PreferenceList ( homes fallbacks nodes );
        Ring ( from_parts version epoch phase next_owners base_owners moving_to advanced placement
            partition_placement transfer PARTITIONS_MIN PARTITIONS_MAX new founded members partitions
            partition owners owner preference_list partition_preference_list is_home is_home_of
            from_homes next_homes homes_of_all homes );
        RingEpoch ( FIRST );
        RingError [ Partitions NoMembers DuplicateMember ];
        RingVersion { epoch fingerprint };
        Shares { node before after };
        Token ( of partition );
    }
}

mod core_storage {
    use cartwheel_core::storage::{
        Name, Page, RecordSummary, StorageCompletion, StorageError, StorageOp, StorageRequest, Ticket,
    };
    members! {
        Name { digest is_owed };
        Page { records next };
        RecordSummary { digest is_owed };
        StorageCompletion [ Read Applied Hints TreeHashes LeafKeys Page Names Saved Occupied Synced
            SyncFailed Found Holds ];
        StorageError [ Failed Corrupt ];
        StorageOp [ Read Apply ScanHints TreeHashes LeafKeys ScanPartition ScanTombstones Names
            SaveCluster Occupied Scan ];
        StorageRequest { ticket op };
    }
}

mod core_time {
    use cartwheel_core::time::{Instant, Now, WallTime};
    members! {
        Instant ( since );
        Now { monotonic wall };
    }
}

mod core_version {
    use cartwheel_core::version::{
        Actor, Context, Digest, Dot, Policy, Siblings, Value, Version, VersionVector,
    };
    members! {
        Actor { node store boot sequence };
        Context ( EMPTY write_time );
        Dot { actor counter } ( COUNTER_MAX );
        Policy [ KeepSiblings LastWriteWins LastWriteWinsFirstOfEquals OneValue ];
        Siblings ( from_versions versions is_empty is_found context digest is_same_set shown
            value_bytes counter by_request with merge visible outgrows );
        Value [ Data Tombstone DataType ];
        Version { dot past request written_at value };
        VersionVector ( EMPTY contains counter insert join covers entries is_empty latest
            with_latest );
    }
}

mod sim {
    use cartwheel_sim::{
        Lived, Moment, NodeEvent, Promise, Report, Scenario, ScenarioError, TimelineEntry, replay, run,
        run_and_spell_out, run_heard, run_recorded, run_watched,
    };
    members! {
        Lived [ Born Heard ];
        Moment { from_ms requests p99_us background_records };
        NodeEvent [ Born Heard ];
        Promise [ DotUnique ClockMonotone OncePerRequest DurableAck QuorumTruth Regular Overlap
            Placement HandoffSafe RingConverge TreeTruth HintLive SiblingBound NoResurrect
            RefusedNotDone Merged ListingTruth NoUndo ContextTruth HintsSuffice AtRest ] ( ALL is_made
            applies_under problem oracles );
        Report { scenario seed flaw verdict trace_digest simulated_ns events messages_sent
            bytes_received gets puts availability siblings_max counters hints_left unfinished
            acked_writes lost_writes lost diverged diverged_keys promises timeline expectations
            expectations_hold } ( summary EXAMPLES_MAX explanation explanations count );
        Scenario { name about seed duration settle cluster network disk clock workload visit fault
            nemesis listing expect museum flaw rest } ( load parse of_table to_file may_restore_disks );
        TimelineEntry { from_ms requests p99_us background_records };
    }
}

mod sim_corpus {
    use cartwheel_sim::corpus::{Corpus, GENERATION, Kept, KeptScenario, mutate};
    members! {
        Corpus ( load kept covered write_new );
        Kept { scenario first_to is_new } ( file_name );
        KeptScenario { scenario first_to is_new } ( file_name );
    }
}

mod sim_fuzz {
    use cartwheel_sim::fuzz::{Campaign, OnFailure, Shard, fuzz, fuzz_with_corpus};
    members! {
        Campaign { seeds simulated_ns events acked_writes happened failures mutants } (
            never_happened );
        OnFailure [ Stop KeepGoing ];
        Shard { shard of } ( WHOLE seeds count );
    }
}

mod sim_latency {
    use cartwheel_sim::latency::{Bucket, Latency, Share};
    members! {
        Bucket { up_to count };
        Latency [ Fixed Uniform Exponential LogNormal Pareto Mixture Histogram ];
        Share { weight latency };
    }
}

mod sim_museum {
    use cartwheel_sim::museum::{Found, PlantedBugResult, SearchResult, Shown, find, show};
    members! {
        Found { seeds sim_seconds };
        PlantedBugResult { flaw oracles green_without red_with } ( is_as_expected );
        SearchResult { seeds sim_seconds };
        Shown { flaw oracles green_without red_with } ( is_as_expected );
    }
}

mod sim_nemesis {
    use cartwheel_sim::nemesis::{Budget, Nemesis};
    members! {
        Budget ( new may_lose_data may_go_down covers of );
        Nemesis ( new pause strike against );
    }
}

mod sim_replay {
    use cartwheel_sim::replay::{
        HintsFor, KeyCopies, KeyPlace, MemberView, NodeState, Question, RecordState, ReplayError, Situation,
        UnderWay, VersionState, View,
    };
    members! {
        HintsFor { home keys bytes };
        KeyCopies { key copies agrees };
        KeyPlace { key homes fallbacks };
        MemberView { node status liveness };
        NodeState { node exists is_up since_ns boot record hints view };
        Question { until key node };
        RecordState { role siblings is_durable counts_on owed_to disk_waits };
        ReplayError [ Node Key After ];
        Situation { scenario seed flaw at_ns is_over faults_strike trace_digest ring key keys nodes
            under_way verdict findings };
        UnderWay { from to kind text keys sent_ns due_ns };
        VersionState { write dot past is_tombstone value request written_at };
        View { serves ring phase members requests_running } ( of );
    }
}

mod sim_report {
    use cartwheel_sim::report::{
        Broken, Counter, Expectation, Failures, Promise, Quantiles, Report, Requests, Violations,
    };
    members! {
        Broken { count examples } ( EXAMPLES_MAX );
        Counter [ HintsStored HintsRefused HintsDelivered SloppyWrites ReadRepairs
            AntiEntropyRepairs SiblingReads Suspicions Forwards RequestsRepeated BackgroundThrottles
            Crashes UnsyncedUpdatesLost Partitions OneWayCuts PartialPartitions AckDrops SlowNodes
            LateLinks DiskWipes Restarts DiskRestores KeyWipes CorruptRecords ClockJumps Pauses Suspends
            CrashLoops Flappings RollingRestarts LyingSyncs SyncedUpdatesLost ReadErrors WriteErrors
            FullDisks MessagesLost MessagesDuplicated HintsRedirected RingChanges RingsSuperseded
            PartitionsReceived PartitionsRecovered RecordsHandedOver RecordsDamaged RecordsMended
            Amnesias TombstonesReaped Joins Leaves Replacements Removals PropsSet MessagesDelayed
            RequestsDoneTwice FalseSiblingsExplained Deletes StaleReads ClientCrashes LateVisits
            BlindPuts Updates Scans TypesSet Listings ListingsFailed CopiesBeside TornBatches
            DamagedDisks StoresRenewed SyncErrors SiblingsRefused DigestReplies ] ( ALL FAULTS name );
        Expectation { what holds };
        Failures { timeout quorum_unmet overloaded storage_failed not_a_member refused unreachable
            disconnected } ( total by_reason );
        Quantiles { p50_us p95_us p99_us p999_us max_us } ( of );
        Requests { attempted succeeded latency failed };
        Violations { count examples } ( EXAMPLES_MAX );
    }
}

mod sim_report_page {
    use cartwheel_sim::report::page::{Head, PageHead, write, write_under, write_with_head};
    members! {
        Head { title about facts verdict summary findings kept expectations counters };
        PageHead { title about facts verdict summary findings kept expectations counters };
    }
}

mod sim_scenario {
    use cartwheel_sim::scenario::{
        ArrivalSpec, Chance, ClockSpec, ClusterSpec, Counter, CrashSpec, Deed, DeviceSpec, DiskDamage,
        DiskSpec, ExpectSpec, Fault, FaultKind, KindSpec, Latency, ListingSpec, Mix, MuseumSpec, NemesisSpec,
        NetworkSpec, PopularitySpec, Probability, Promise, QuorumSpec, RequestSpec, Scenario, ScenarioError,
        Span, TargetSpec, TypeSpec, TypeStep, VisitAction, VisitSpec, WorkloadSpec,
    };
    members! {
        ArrivalSpec [ Closed Open ];
        Chance ( NEVER from_probability );
        ClockSpec { offset_max drift_max_ppm tick };
        ClusterSpec { nodes partitions n r w last_write_wins request_timeout replica_timeout
            suspect_after hint_interval past_entries_max hint_bytes_max spares swim_interval
            gossip_interval reap_after anti_entropy_interval background_latency_target background_window
            background_rate_min background_rate_max old_ring siblings_bytes_max digest_reply_bytes_min
            anti_entropy read_repair hints } ( of converges );
        Counter [ HintsStored HintsRefused HintsDelivered SloppyWrites ReadRepairs
            AntiEntropyRepairs SiblingReads Suspicions Forwards RequestsRepeated BackgroundThrottles
            Crashes UnsyncedUpdatesLost Partitions OneWayCuts PartialPartitions AckDrops SlowNodes
            LateLinks DiskWipes Restarts DiskRestores CopiesBeside KeyWipes CorruptRecords ClockJumps
            Pauses Suspends CrashLoops Flappings RollingRestarts LyingSyncs SyncedUpdatesLost
            TornBatches DamagedDisks StoresRenewed SyncErrors ReadErrors WriteErrors FullDisks
            MessagesLost MessagesDuplicated HintsRedirected RingChanges RingsSuperseded
            PartitionsReceived PartitionsRecovered RecordsHandedOver RecordsDamaged RecordsMended
            Amnesias TombstonesReaped Joins Leaves Replacements Removals PropsSet MessagesDelayed
            RequestsDoneTwice FalseSiblingsExplained Deletes StaleReads ClientCrashes LateVisits
            BlindPuts Updates Scans TypesSet Listings ListingsFailed SiblingsRefused DigestReplies ] (
            ALL FAULTS name );
        CrashSpec { after lasts node };
        Deed [ Add AddBlindly Remove Delete Read Update ] ( reads_first );
        DeviceSpec { scanned kib };
        DiskDamage [ Page Segment BootFile ClusterFile ];
        DiskSpec { read write sync device };
        ExpectSpec { lost_writes_min lost_writes_max diverged_keys_max availability_min happened };
        Fault [ Crash Restart RestoreDisk WipeDisk WipeKey CorruptRecord Partition OneWay
            PartialPartition DropAcks SlowNode LateLink Pause Suspend CrashLoop Flapping RollingRestart
            LyingSync ReadErrors WriteErrors DiskFull ClockJump Join Leave Replace SetProps Remove
            SetType StartCopy CopyBeside DamageDisk SyncErrors SetBucketProps ] ( name at struck_at
            lasts_mut every downtime nodes );
        FaultKind [ Crash Partition OneWay WipeDisk WipeKey ClockJump PartialPartition DropAcks
            SlowNode Join Leave Replace Restart RestoreDisk Pause Suspend CrashLoop Flapping
            RollingRestart LyingSync LateLink ReadErrors WriteErrors DiskFull SetProps CorruptRecord
            StartCopy CopyBeside DamageDisk SyncErrors ];
        KindSpec [ Cart Registers Counters DataTypes Ycsb ] ( name keys_name bucket noun );
        ListingSpec { every };
        Mix [ A B C D E F ];
        MuseumSpec { flaw oracles };
        NemesisSpec { every lasts crash restart restore_disk partition one_way wipe_disk wipe_key
            partial_partition drop_acks slow_node clock_jump join leave replace pause suspend crash_loop
            flapping rolling_restart lying_sync late_link read_errors write_errors disk_full
            corrupt_record set_props start_copy copy_beside damage_disk sync_errors follow_up } (
            weights );
        NetworkSpec { latency loss duplication reordering reordering_delay bandwidth_kib };
        PopularitySpec [ Uniform Zipfian Hotspot Latest ];
        Probability ( new value chance );
        Promise [ DotUnique ClockMonotone OncePerRequest DurableAck QuorumTruth Regular Overlap
            Placement HandoffSafe RingConverge TreeTruth HintLive SiblingBound NoResurrect
            RefusedNotDone Merged NoUndo ListingTruth ContextTruth HintsSuffice AtRest ] ( ALL
            applies_under problem oracles );
        RequestSpec { node strict primary crash } ( nodes_mut );
        Span ( from_ns from_us from_ms ns duration is_zero );
        TypeSpec [ Counter Set Map ];
        TypeStep [ Create Activate Update ];
        VisitAction [ Add AddBlindly Remove Delete Read Update ] ( reads_first );
        VisitSpec { at client cart does item reads read write } ( requests_mut nodes );
        WorkloadSpec { kind clients keys buckets arrivals popularity delete strict primary retries
            crash restart_after } ( popularity );
    }
}

mod sim_scenario_latency {
    use cartwheel_sim::scenario::latency::{Bucket, Latency, Share};
}

mod sim_shrink {
    use cartwheel_sim::shrink::{ShrinkResult, Shrunk, Symptom, shrink};
    members! {
        ShrinkResult { scenario report symptom runs };
        Shrunk { scenario report symptom runs };
        Symptom [ LostWrite Broken Diverged HintsLeft Unfinished ] ( oracle oracles seen_by of is_in
            cause );
    }
}

mod sim_streams {
    use cartwheel_sim::streams::{Chance, Component, Draws, Mixer, SplitMix64, Stream, Streams, mix};
    members! {
        Component [ Luck Stores Clock Boot Client Nemesis Swarm Mutation Outages Keys ];
        Streams ( new seed stream );
    }
}

mod sim_swarm {
    use cartwheel_sim::swarm::{data_types, scenario};
}

mod sim_trace {
    use cartwheel_sim::trace::{
        Format, MergedTrace, Recording, SHIVIZ_PARSER, Shown, Testimony, TraceDigest, TraceFilter,
        TraceMerger, UnknownFormat, Witness, data_type_in_words, fault_in_words, size, text_of,
    };
    members! {
        Format [ JsonLines Chrome Shiviz ] ( ALL name of_file );
        MergedTrace { recording offsets_ns is_contradictory left_out };
        Recording ( write steps );
        Shown { from_ns until_ns keys steps_max };
        Testimony { recording offsets_ns is_contradictory left_out };
        TraceDigest ( add value );
        TraceFilter { from_ns until_ns keys steps_max };
        TraceMerger ( new may_show add_start add_end add_hints add_input add_output finish );
        Witness ( new may_show starts ends owes hears wants finish );
    }
}

mod sim_workload {
    use cartwheel_sim::workload::{
        Ask, Clients, Next, NextStep, OutgoingRequest, Places, Truth, WriteSet, write_id,
    };
    members! {
        Ask { node request key op crash_after };
        Clients ( new keys clients is_quiet history truth requests counters think began begin
            answered crashed ask made waiting_since on_response on_crash visits );
        Next [ Ask Think Rest ];
        NextStep [ Ask Think Rest ];
        OutgoingRequest { node request key op crash_after };
        Places ( insert contains join is_within without );
        Truth ( unknown of_value changes begin carried of_request of_version of_siblings has_seen
            is_delete place beside add_change set_client mark_acknowledged follows mark_repeated
            is_repeated set_request write_at );
        WriteSet ( insert contains join is_within without );
    }
}
