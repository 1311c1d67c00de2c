// Package chat translates between the messages of Ably Chat's REST API and those of channels. It does no I/O: package rest
// checks credentials, publishes what Send, Update, Delete, React and Unreact make of a request, and answers with a Message.
//
// A room is the channel that protocol.RoomChannel names. Its messages have the name chat.message; text and metadata are
// their data, headers are extras.headers, reactions are annotations of the types reaction:unique.v1, reaction:distinct.v1
// and reaction:multiple.v1. SDKs publish and read the same form on the channel itself, so anything may stand there: what is
// not of the expected type is read as empty.
package chat
