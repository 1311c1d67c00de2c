package settings

// ImportedApp is the ID of the app that a node makes from a Centrifugo configuration.
const ImportedApp = "centrifugo"

// MessageSize is the default message size of ImportedApp. Centrifugo has no such limit, but by default it disconnects a client for which
// more than this is queued. It is a default and not a declared limit, so that an upgrade does not raise the feature level.
const MessageSize = 1 << 20
