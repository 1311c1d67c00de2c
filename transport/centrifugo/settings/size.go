package settings

// MessageSize is the default message size of an app that serves Centrifugo's protocol. Centrifugo has no such limit, but by default it
// disconnects a client for which more than this is queued.
const MessageSize = 1 << 20
