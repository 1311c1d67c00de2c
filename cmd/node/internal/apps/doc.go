// Package apps decides which apps are in effect on a node, and applies changes of them to the other components. An app comes from the
// node's file, from a file that was applied to the whole cluster, from the control API, or from a file and the API together.
//
// # One change, from the file to a client
//
// An operator removes a key from the file, and runs innkeeper config apply or reloads a node.
//
//  1. [Reconciler.Review] resolves each app with the current file and with the new one, and passes each [definition.Change] to
//     [definition.Validate]. If a stored rule needs the key, the file is refused. Otherwise the command prints the changes.
//  2. Package applied commits the file's apps to the partition log. Before and after that, Catalog.supersede deletes the stored objects
//     that [Takeovers] has found in a committed file. An older copy of the key therefore cannot take its place.
//  3. On every node, the follower of the tables calls Reconciler.applyClusterApps. [Catalog.Resolve] selects the file that is in effect,
//     and withholds the apps whose IDs have another account's data.
//  4. In the same pass, Reconciler.updateApps calls [definition.Resolve] for each app, and publishes the results in the [Index].
//     That replaces the app's credentials, so new requests with the key fail.
//  5. Reconciler.apply passes the changes to the dialects, the rules, the open channels and the stored messages.
//  6. The gateway checks the credentials of its connections again, and closes those that used the key. The node counts the change
//     as applied only after it has started that check. The command and the node's next lease wait for that.
//
// The control API, in package api, edits one app's row and calls the same Validate, and so does [Sandbox].
// Their changes join at step 4, for that app only. So does a revoked secret: [definition.Resolve] refuses it, whichever file is in effect.
// A starting node cannot review its file, because it has not read the log. It serves what Resolve returns, and [Index.Problems] reports
// the conflicts.
package apps
