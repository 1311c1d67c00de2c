package apiserver

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

const repository = "../../.."

// cluster is an API server with its own etcd. Commands run in dir, which is also their home directory, and inherit no variables, so
// they cannot reach another cluster.
type cluster struct {
	programs, dir string
	address       string
	token         string
}

func startCluster(t *testing.T) *cluster {
	t.Helper()
	programs := os.Getenv("KUBERNETES_PROGRAMS")
	if programs == "" {
		t.Skip("KUBERNETES_PROGRAMS is not set; run scripts/test helm-upgrade")
	}
	ports := freePorts(t, 3)
	c := &cluster{programs: programs, dir: t.TempDir(), address: "https://127.0.0.1:" + ports[0], token: rand.Text()}
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	c.write(t, "accounts.key", string(pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)})))
	c.write(t, "tokens.csv", c.token+",admin,admin,system:masters\n")

	client, peer := "http://127.0.0.1:"+ports[1], "http://127.0.0.1:"+ports[2]
	c.start(t, "etcd", "--data-dir=etcd", "--unsafe-no-fsync", "--listen-client-urls="+client, "--advertise-client-urls="+client,
		"--listen-peer-urls="+peer, "--initial-advertise-peer-urls="+peer, "--initial-cluster=default="+peer)
	c.start(t, "kube-apiserver", "--etcd-servers="+client, "--bind-address=127.0.0.1", "--advertise-address=127.0.0.1", "--secure-port="+ports[0],
		"--cert-dir=certs", "--token-auth-file=tokens.csv", "--service-account-issuer=test", "--service-account-key-file=accounts.key",
		"--service-account-signing-key-file=accounts.key", "--service-cluster-ip-range=10.0.0.0/24", "--endpoint-reconciler-type=none")

	admin := c.namespace(t, "default")
	for deadline := time.Now().Add(3 * time.Minute); ; time.Sleep(time.Second) {
		out, err := admin.try("kubectl get --raw /readyz")
		if err == nil {
			return c
		}
		if time.Now().After(deadline) {
			log, _ := os.ReadFile(filepath.Join(c.dir, "kube-apiserver.log"))
			t.Fatalf("the API server is not ready: %s\n%s", out, log)
		}
	}
}

func freePorts(t *testing.T, n int) (ports []string) {
	t.Helper()
	for range n {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		ports = append(ports, fmt.Sprint(l.Addr().(*net.TCPAddr).Port))
	}
	return ports
}

func (c *cluster) write(t *testing.T, name, text string) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(c.dir, name), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// start runs a server until the test ends.
func (c *cluster) start(t *testing.T, program string, args ...string) {
	t.Helper()
	log, err := os.Create(filepath.Join(c.dir, program+".log"))
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	cmd := exec.CommandContext(t.Context(), filepath.Join(c.programs, program), args...)
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = c.dir, []string{"HOME=" + c.dir}, log, log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { cmd.Wait() })
}

// shell runs commands in one namespace of a cluster.
type shell struct {
	*cluster
	t          *testing.T
	kubeconfig string
}

// namespace returns a shell whose default namespace is name.
func (c *cluster) namespace(t *testing.T, name string) shell {
	t.Helper()
	c.write(t, name+".kubeconfig", fmt.Sprintf(`
apiVersion: v1
kind: Config
current-context: test
clusters: [{name: test, cluster: {server: %q, certificate-authority: certs/apiserver.crt}}]
users: [{name: test, user: {token: %q}}]
contexts: [{name: test, context: {cluster: test, user: test, namespace: %q}}]
`, c.address, c.token, name))
	return shell{cluster: c, t: t, kubeconfig: filepath.Join(c.dir, name+".kubeconfig")}
}

func (s shell) try(script string) (string, error) {
	cmd := exec.CommandContext(s.t.Context(), "sh", "-ec", script)
	cmd.Dir, cmd.Env = s.dir, []string{"HOME=" + s.dir, "PATH=" + s.programs, "KUBECONFIG=" + s.kubeconfig}
	out, err := cmd.CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

func (s shell) run(script string) string {
	s.t.Helper()
	out, err := s.try(script)
	if err != nil {
		s.t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return out
}
