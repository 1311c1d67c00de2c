package protocol

// This file declares the features that nodes of the previous release would mishandle, as Feature{name, level}. A name completes the
// sentence "node X does not support ...". A feature is deleted in the release after its own, together with the branches for nodes without it.
//
// Code asks about a feature, and never compares levels itself. A feature that depends on all members is checked with a Gate. A feature
// that depends only on the receiver of a frame is checked with SupportedBy. The levels of encodings are declared with the encodings:
// in kinds.go, in package frame and in package fsm.

// RecoveryClaims lets a node refuse to release a connection that another client has recovered; see gateway.Claim.
var RecoveryClaims = Feature{"telling a resumed connection from a recovered one", Level11}

// ChainedPublishes lets a publish require that its predecessor was accepted. An earlier owner could store an import out of order.
var ChainedPublishes = Feature{"importing several messages at once", Level11}

// ClosedChannels lets a backend close a channel. Earlier nodes would keep its clients attached.
var ClosedChannels = Feature{"closing channels", Level11}

// JobSessions lets the partition log limit, stop, start and record jobs. Every worker group adopts the rules of level 11 with it.
var JobSessions = Feature{"limiting, stopping and recording jobs", Level11}

// PageIndexes lets a node index its stored messages for pages of history. After a rollback, an earlier node would not update the indexes.
var PageIndexes = Feature{"indexing pages of history", Level11}

// ReverbPayloads and CentrifugoEd25519 are settings that AppSettings cannot express: a new value, and a key within a dialect's document.
var (
	ReverbPayloads    = Feature{"Reverb's payloads", Level11}
	CentrifugoEd25519 = Feature{"Centrifugo's ed25519_public_key", Level11}
)

// JoinedPublishes lets a job publish several messages in one write. Earlier nodes select them for other groups by the first one's name.
var JoinedPublishes = Feature{"joined publishes of jobs", Level11}

// DraftBases lets a job's position say which whole text its pieces extend, so that they need no sync. Earlier nodes would not find
// the draft of such a position.
var DraftBases = Feature{"the bases of drafts", Level11}

var conflation = Feature{"conflation", Level11}

// AppSetting is a feature that an app uses by giving a setting any value but its zero value.
type AppSetting struct {
	Path string // below apps[] in the configuration, without brackets
	Feature
}

// AppSettings need no code of their own. Until all nodes support one, changes that introduce it are refused. Its first use raises the level.
var AppSettings = []AppSetting{
	{"pusher.job_states", Feature{"job states for Pusher clients", Level11}},
	{"namespaces.conflation_enabled", conflation},
	{"namespaces.conflation_interval", conflation},
	{"namespaces.conflation_key", conflation},
}
