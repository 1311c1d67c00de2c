// Package apiserver runs the commands of docs/deploy/kubernetes.md with the real Helm 4 and kubectl, against a Kubernetes API server on
// loopback. It covers what rendering the chart cannot show, such as the ownership of fields under server-side apply. No controllers run,
// so there are no pods.
//
// The tests need KUBERNETES_PROGRAMS, a directory with etcd, kube-apiserver, kubectl and helm. "scripts/test helm-upgrade" installs them.
package apiserver
