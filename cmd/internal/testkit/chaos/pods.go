package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
)

// podsMain runs `chaos pods` and returns the exit code: what Kubernetes does to the pods of a StatefulSet is done to real
// processes, in network namespaces and with a DNS server of their own, under clients that attach, detach, publish and listen.
func podsMain(bin string, args []string) int {
	flags := flag.NewFlagSet("pods", flag.ExitOnError)
	rounds := flags.Int("rounds", 20, "how many clusters, each with the next seed")
	seed := flags.Uint64("seed", 1, "seed of the first round: it draws the kind of StatefulSet and the steps")
	quick := flags.Bool("quick", false, "one short round")
	policy := flags.String("policy", "", "podManagementPolicy of all rounds, \"ordered\" or \"parallel\"; by default as the seed says")
	disks := flags.String("disks", "", "\"kept\" (persistent volumes) or \"empty\" in all rounds; by default as the seed says")
	steps := flags.String("steps", "", fmt.Sprint("comma-separated steps of all rounds instead of the seed's: numbers of pods and ", podSteps))
	keep := flags.Bool("keep", false, "keep the directory with configurations and logs")
	flags.Parse(args)
	fail := func(err error) int {
		fmt.Fprintln(os.Stderr, "chaos:", err)
		return 1
	}
	if flags.NArg() > 0 || *rounds < 1 {
		return fail(errors.New("-rounds must be 1 or more, and nothing may follow"))
	}
	if *quick {
		*rounds = 1
		if *policy+*disks+*steps == "" {
			*policy, *disks, *steps = "parallel", "kept", "1,3,update,replace-addresses"
		}
	}
	var plans []podPlan
	for i := range *rounds {
		p := drawPods(*seed + uint64(i))
		if err := p.set(*policy, *disks, *steps); err != nil {
			return fail(err)
		}
		plans = append(plans, p)
	}
	if hubPid() == 0 {
		if err := podsPossible(); err != nil {
			return fail(err)
		}
		code, err := underHub(0, append([]string{"-innkeeper", bin, "pods"}, args...))
		if err != nil {
			return fail(err)
		}
		return code
	}
	bin, err := filepath.Abs(bin)
	if err != nil {
		return fail(err)
	}
	dir := runDir(hubPid())
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return fail(err)
	}
	net, err := newPodNet(dir)
	if err != nil {
		return fail(err)
	}
	defer net.close()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	return playPods(ctx, plans, bin, dir, net, *keep)
}

// podsPossible says what this machine lacks.
func podsPossible() error {
	if os.Geteuid() != 0 {
		return errors.New("pods need network namespaces: run this as root")
	}
	for tool, where := range map[string]string{"ip": "iproute2", "dnsmasq": "dnsmasq-base"} {
		if _, err := exec.LookPath(tool); err != nil {
			return fmt.Errorf("pods need the program %s: install the package %s", tool, where)
		}
	}
	return nil
}

// playPods plays all rounds and prints what came of them.
func playPods(ctx context.Context, plans []podPlan, bin, dir string, net *podNet, keep bool) int {
	var all []podResult
	failed, events, heard := 0, 0, 0
	for _, p := range plans {
		began := time.Now()
		fmt.Println("     ", p)
		r := &podRound{podPlan: p}
		err := r.run(ctx, bin, filepath.Join(dir, fmt.Sprint("seed-", p.seed)), net)
		if ctx.Err() != nil {
			os.RemoveAll(dir)
			fmt.Fprintln(os.Stderr, "chaos: interrupted; nothing is left")
			return 1
		}
		all = append(all, r.steps...)
		wrong := r.verdict(err)
		events, heard = events+len(r.campaign.log), heard+r.heard
		if len(wrong) == 0 {
			fmt.Printf("ok    seed %d: %d events, %d messages heard, 0 violations (%.0f s)\n", p.seed, len(r.campaign.log), r.heard, time.Since(began).Seconds())
			if !keep {
				os.RemoveAll(r.campaign.dir)
			}
			continue
		}
		failed++
		fmt.Printf("FAIL  seed %d: %d violations (%.0f s); repeat it with -rounds 1 -seed %d; logs: %s\n", p.seed, len(wrong), time.Since(began).Seconds(), p.seed, r.campaign.dir)
		for _, w := range wrong[:min(len(wrong), 20)] {
			fmt.Println("     ", strings.ReplaceAll(w, "\n", "\n        "))
		}
	}
	fmt.Printf("\n%d rounds, %d failed; %d events, %d messages heard\n\n%s", len(plans), failed, events, heard, podTable(all))
	if failed > 0 {
		return 1
	}
	if !keep {
		os.RemoveAll(dir)
	}
	return 0
}

// verdict is all that was wrong in a round.
func (r *podRound) verdict(err error) (wrong []string) {
	if err != nil {
		wrong = append(wrong, err.Error())
	}
	for _, v := range r.campaign.found {
		wrong = append(wrong, v.String())
	}
	return slices.Concat(wrong, r.campaign.broken, r.pods.broken)
}

// podTable is the steps of all rounds in Markdown, by kind.
func podTable(all []podResult) string {
	var b strings.Builder
	b.WriteString("| step | times | ready after, p50 | longest | longest pause of a client | violations |\n| --- | --- | --- | --- | --- | --- |\n")
	for len(all) > 0 {
		kind := all[0].step
		var ready spread
		var pause time.Duration
		violations := 0
		for _, s := range all {
			if s.step == kind {
				ready, pause, violations = append(ready, s.ready), max(pause, s.pause), violations+s.violations
			}
		}
		all = slices.DeleteFunc(all, func(s podResult) bool { return s.step == kind })
		slices.Sort(ready)
		fmt.Fprintf(&b, "| %s | %d | %s | %s | %s | %d |\n", kind, len(ready), short(ready[len(ready)/2]), short(ready[len(ready)-1]), pauseOf(pause), violations)
	}
	return b.String()
}
