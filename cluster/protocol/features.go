package protocol

// The features that nodes of an older release would mishandle. A name completes the sentence "node X does not support ...".
//
// Code asks about a feature, and never compares levels itself. A feature that depends on all members is checked with a Gate. A feature
// that depends only on the receiver of a frame is checked with SupportedBy. The levels of encodings are declared with the encodings:
// in kinds.go, in package frame and in package fsm.
var (
	AppliedApps    = Feature{"apps applied with innkeeper config apply", Level2} // an older node uses its own file, and so accepts removed keys
	LongTimeouts   = Feature{"target timeouts of 4s or more", Level2}            // an older leader drops the rule's cursor
	PackedUsage    = Feature{"usage of many apps in one row", Level2}
	StoredMessages = Feature{"namespaces with persist", Level2} // an older node acknowledges messages that it keeps only in memory

	DialectSettings  = Feature{"apps with the settings of a dialect", Level3} // an older node cannot decode applied apps that have them
	GatewayNodes     = Feature{"gateway nodes", Level3}                       // an older leader adds them to the Raft group
	LargeFrames      = Feature{"frames that are sent in chunks", Level3}
	MemberAttributes = Feature{"zones, regions and roles of members", Level3}
	MemberEvents     = Feature{"member events", Level3} // an older node stops at such an event in the partition log
	Multicast        = Feature{"one copy of a delivery per region", Level3}
	NewRules         = Feature{"rules with new targets, formats or sources", Level3} // an older leader drops the rule's cursor
	ParkedEvents     = Feature{"parked events", Level3}                              // an older leader loses them
	Plans            = Feature{"plans and monthly limits", Level3}                   // an older node ignores all limits of the scope
	RaftReports      = Feature{"reports of a server's Raft state", Level3}
	ReadIndex        = Feature{"requests for the read index", Level3}
	RegionEvents     = Feature{"lifecycle events in a cluster with regions", Level3} // as MemberEvents
	Relays           = Feature{"relayed links", Level3}
	UsageByRegion    = Feature{"usage by region", Level3}
	UsageFiles       = Feature{"past usage on disk", Level3}
	VerifiedMessages = Feature{"verification of stored messages", Level3}

	BlockedUsers     = Feature{"blocked users", Level4}
	ControlLinks     = Feature{"a separate connection for leases", Level4}
	DeclaredLimits   = Feature{"limits and plans in the configuration file", Level4} // an older node cannot decode applied apps that have them
	IndirectRenewals = Feature{"lease renewals through another node", Level4}
	Journal          = Feature{"the journal of the partition log", Level4} // an older node cannot open the data directory after a crash
	NewLimits        = Feature{"retainedBytes, limits on workers, or a messageSize above 64 KiB", Level4}
	NewPusher        = Feature{"Pusher settings for origins, payloads or webhook filters", Level4}
	Outboxes         = Feature{"apps with outboxes", Level4}
	RoutedLinks      = Feature{"routing of frames over faster links", Level4}
	SkippedFrames    = Feature{"skipping deliveries on a congested link", Level4}
	WorkerGroups     = Feature{"worker groups", Level4}
	WorkerKeys       = Feature{"keys that are passive or have the work operation", Level4} // an older node counts their clients as subscribers

	AppRemoval        = Feature{"removing the data of deleted apps", Level5}
	DisabledFileApps  = Feature{"disabling an app of the configuration", Level5}
	FinalRuns         = Feature{"final runs", Level5}
	OutboxCheckpoints = Feature{"outbox checkpoints", Level5}
	PerAppRetention   = Feature{"retention of events per app", Level5}
	SparseLimits      = Feature{"sparse limit reports", Level5}
	UsageChanges      = Feature{"incremental usage records", Level5}

	ClusterUsage      = Feature{"usage of the whole cluster", Level6} // an older leader does not add to it
	StableOutboxRows  = Feature{"outbox rows that keep their identity when they are updated", Level6}
	IncrementalLimits = Feature{"limit reports that have only the changes", Level6}
	CatchUp           = Feature{"the channel parameter after", Level6}                         // an older gateway ignores it, so a job would miss messages
	IncarnationLabels = Feature{"labeling messages with the incarnation of their app", Level6} // an older node separates incarnations by time
	BillingRecords    = Feature{"final usage and recorded attributions", Level6}               // an older leader leaves them as they are
	PeakPrefixes      = Feature{"usage reports with the prefixes of channels", Level6}
	MirroredRemovals  = Feature{"sending the keys of removed rows to gateway nodes", Level6}
	RelayedUsage      = Feature{"relaying the last usage report of a dead node", Level6}
	SparseUsage       = Feature{"usage reports without idle apps", Level6} // an older leader would count such an app twice when it returns
	UsageShares       = Feature{"usage by account of moved apps, and by quarter hour", Level6}
	Accounts          = Feature{"accounts and their tokens", Level6}                                      // an older node serves a suspended account
	IdentityRecords   = Feature{"records of which app uses an ID", Level6}                                // an older leader drops them, which is harmless
	PreviousSecrets   = Feature{"pusher.previous_secret, or a previous_key for Centrifugo's API", Level6} // an older node cannot decode the section

	DetailedUsage = Feature{"usage of presence and history, and compact records of peaks", Level7} // an older leader drops their baselines
	UsageRedating = Feature{"correcting usage that a wrong clock has dated", Level7}               // an older node would read the hidden records
	SavedUsage    = Feature{"usage that stopping nodes commit or save", Level7}                    // an older leader drops the ticks

	Statements = Feature{"statements and billing cycles", Level7} // an older node drops an account's cycle when it changes the account

	Copies          = Feature{"copies made by restore --copy", Level7}           // an older node would contact the original's backends
	PendingCounts   = Feature{"records of undelivered occupancy counts", Level7} // an older owner does not deliver them
	JobReceipts     = Feature{"jobs that read messages and reply", Level7}       // an older node cannot decode their publishes
	JobErrorErasure = Feature{"erasing the errors of jobs", Level7}              // an older node stops at the command
	AppendRollup    = Feature{"joined appends and split characters", Level7}     // an older node cannot decode their publishes
	Timelines       = Feature{"timelines of event IDs", Level7}                  // an older node stops at the command
	AppendIndex     = Feature{"the index of stored appends", Level7}             // an older node would not erase its copies of the text
	EraseDelay      = Feature{"the setting channels.erase_delay", Level7}        // an older node erases immediately

	JobFollowUps  = Feature{"follow-up jobs on vacated channels", Level8}         // an older node stops at the command
	HistoryLosses = Feature{"asking whether a history has lost messages", Level8} // an older owner cannot decode the request
	OwnerCounts   = Feature{"usage that a channel's owner counts", Level8}        // an older owner cannot decode the publish
	MessageCounts = Feature{"stored counts of messages", Level8}                  // an older node cannot read the channel's row

	Invoicing = Feature{"billing days after the 28th, quotas by billing cycle and the feed of statements", Level8} // an older node computes other periods

	FailedOrderSettings = Feature{"recording the settings of failed certificate orders", Level8} // an older node drops them, which is harmless

	WebhookIdentities = Feature{"Pusher webhooks that keep their progress when they change", Level8} // an older leader drops their cursors

	ChatResources    = Feature{"tokens with [chat] resources", Level9} // an older node refuses them
	CompressedTokens = Feature{"compressed tokens", Level9}            // as ChatResources

	PusherPlusSigns = Feature{"Pusher keys and app IDs with a plus sign", Level9} // an older node rejects the section

	JobWakes = Feature{"messages that wake jobs", Level9} // an older owner accepts a question without a job

	FairAssignment = Feature{"assignments that avoid failing channels and idle conversations", Level10} // an older node stops at the command

	PlanPeriods    = Feature{"statements with the usage of each plan", Level9}        // an older node serves them without their periods
	DeletionCounts = Feature{"counting the messages that a deletion selects", Level9} // an older node refuses the request
	AppendOverhead = Feature{"stored sizes without the overhead of appends", Level9}  // an older node cannot read the channel's row

	EventDepartures = Feature{"left_ms and reason in events", Level9} // an older node stops at the command, and cannot read the snapshot

	OpenRequests = Feature{"records of open requests to slow targets", Level9} // an older leader does not wait for them

	RevokedSecrets = Feature{"revoking a secret wherever it is defined", Level10} // an older node accepts it

	OldDisks = Feature{"recognizing a file that returns with an old data directory", Level10} // an older node changes its file without recording that there
)

// AppSetting is a feature that an app uses by giving a setting any value but its zero value.
type AppSetting struct {
	Path string // below apps[] in the configuration, without brackets
	Feature
}

// AppSettings need no code of their own. Until all nodes support one, changes that introduce it are refused. Its first use raises the level.
var AppSettings []AppSetting
