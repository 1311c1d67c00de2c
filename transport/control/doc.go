// Package control is the control API: apps, keys, namespaces, rules and limits, as operators and their programs change them
// while the cluster runs. It stands on the admin listener, under /v1, and follows the resources of Ably's control API.
//
// The package also decides who may do what on the whole admin listener. Every route is a [Route] in one [Table], and [Access.Guard]
// checks its role (role.go has the roles, and session.go the browser sessions). [Routes] returns the routes of the control API: one for
// each operation of openapi.json, which declares its role (x-role, admin by default) and its auditing (x-audit). An operation without an
// [Op], or the other way round, is an error.
// Other routes are declared in the package of their handler, which then need not be exported. Those outside /v1 keep their released
// bodies, so their errors have no code.
//
// Errors are {"error": {"message", "code", "statusCode", "details": [{"field", "message"}]}}, with the first three
// repeated at the top level. The error for an invalid body
// lists every problem, each with the field, its value and the remedy.
package control
