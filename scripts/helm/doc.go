// Package helm tests the Helm chart in packaging/helm/innkeeper. It is a module of its own, so that the product does not depend on
// Kubernetes. scripts/chart packages the chart, and scripts/hosts/kubernetes runs it with real pods.
//
// The tests run the program that HELM names, or helm from PATH. "scripts/test helm" installs it. Importing Helm's packages instead would
// make the linter analyze three times as much library source.
package helm
