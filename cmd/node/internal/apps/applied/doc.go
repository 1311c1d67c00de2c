// Package applied has the cluster agree on the apps of configuration files. A change of one node's file takes effect on all nodes, and
// each node knows whose file says something else.
//
// # Reading order
//
// state.go is what the log holds and the pure decisions: [State.Own] says whether a node goes by its own file, [State.decide] what becomes
// of a file, [State.Differ] whose files differ. keeper.go has the [Keeper], which takes up the file of one node and writes rows.
// deployed.go has the rule by which the file of all running nodes takes effect. Until the files agree, stale.go keeps a single node from
// undoing a newer change. Both use history.go, which records the revisions.
// recognize.go notices that the file on disk already has the applied apps. model_test.go judges the rule on every short history.
//
// # Rows
//
// The table [Table] has a row with the apps that were applied last, and one for each node with a digest of the apps in its file, by which a
// changed file is told from one that is only different. Until a file changes or a node joins with other apps, each node goes by its own file.
// One more row holds the history, and each node records in a row of its
// own when it got its file. A record in the data directory (ondisk.go) tells an old disk from a rollback.
//
// # Goroutines, failure
//
// None of its own: the caller runs [Keeper.Run]. While the log takes no writes, a node with a changed file goes by that file, and retries.
package applied
