package channel

import (
	"crypto/sha256"
	"flag"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
)

var printRun = flag.String("digest.print", "", `print the commands and effects of one run of TestDigests, such as "fixed-delay 7"`)

// TestDigests runs seeded random scripts, and compares a hash of all effects, frames and wake-up times with testdata/digests.txt.
// It detects any change of behavior, so a refactoring must leave the file as it is. To explain a difference, compare the output of
// -digest.print before and after.
func TestDigests(t *testing.T) {
	var digests strings.Builder
	for _, family := range []string{"fixed-delay", "changing-delay"} {
		for seed := range uint64(40) {
			g := generator{Rand: rand.New(rand.NewPCG(seed, uint64(len(family)))), changesDelay: family == "changing-delay"}
			in := newInterpreter(true)
			run := func(line string) {
				fmt.Fprintln(&in.out, line)
				in.run(line)
			}
			run(g.expand("settings delay={0s|2s|5s|20s} idle={3s|1m} interval={0s|1s} ids={0s|3m} ttl={20s|10m} meta={0|0|0|0|0|0|0|1} " + settingsTemplate))
			for range 400 {
				g.next(run)
			}
			name := fmt.Sprint(family, " ", seed)
			if name == *printRun {
				fmt.Print(in.out.String())
			}
			fmt.Fprintf(&digests, "%s %.12x\n", name, sha256.Sum256([]byte(in.out.String())))
		}
	}
	compareGolden(t, "testdata/digests.txt", digests.String())
}

const (
	settingsTemplate = "retention={0s|10s|2m|2m} lifecycle={0|1|1} members={0|1|1} regions={0|1} connections={0|0|1} mutable={0|1|1} " +
		"stream={0|0|3|50} rate={0|0|0|3} capacity={0|0|2}"
	registerTemplate = "register gateway={1|2|3} subscribers={0|0|1|2} publishers={0|0|1} confirm={0|1} watchers={0|0|1} "
	holdTemplate     = "conn={c1|c2|c3} era={0|0|1|2} state={here|here|lost|over} user={|ada|bob} "
	publishTemplate  = "publish gateway={1|2|3} user={|ada|bob} size={0|10|200} "
)

// commandTemplates are drawn with equal probability. "{a|b}" is a random choice, and "#" is a number that grows with time.
var commandTemplates = []string{
	registerTemplate, registerTemplate, registerTemplate + holdTemplate,
	registerTemplate + "late={0|1} sync={0|1} seen={|1|1|3|-1s|1s|2m}",
	"register gateway=1;register gateway=2;register gateway=3",
	"drop gateway={1|2|3} sync={0|1}",
	"commit", "commit", "commit all", "commit all",
	"wait for={1ms|100ms|1s|3s}", "wait for={1ms|100ms|1s|3s}", "wait for={1s|6s|6s|16s|70s|4m}",
	"{lease held=0|lease held|lease held|lease held|lease held|clock by=-2s|clock by=3s|outage grace=10s}",
	"{limit on|limit on=0|limit on=0|permit|permit|permit|permit refused|fence token=1|fence token=2}",
	publishTemplate + "id=m#", publishTemplate + "conn=c1 id=c1:# serial=#",
	publishTemplate + "id={|a|b|c2:1} conn={|c1|c2} serial={0|1|#} ephemeral={0|0|1} fence={0|0|1|2}",
	publishTemplate + "key={|k1|k#} version={0|1|#} skip={0|0|1} remove={0|0|0|0|1}",
	publishTemplate + "id=e# action={1|2|5|5|6|7} of={1|2|3|4|8}", publishTemplate + "id=e# action={1|5|6} of={1|2|3}",
	"presence gateway={1|2|3} conn={c1|c2|c3} era={0|1|2} serial={#|#|#|1} user={ada|bob|eve} leave={0|0|1} data={0|1}",
	"presence gateway=1 conn=c4 serial=# user={ada|joe} leave={0|1}",
	"{query|query region=eu|members|members limit=1}",
	"history after={|1|3|9|-1s|1s} limit={0|2} backwards={0|1} raw={0|1} offset={||0|2}",
	"lookup of={1|2|3|4|8} what={0|1|2}",
	"replica {add|add|confirm|confirm|confirm|remove}", "replica confirm",
}

// rareTemplates together are as likely as one of commandTemplates.
var rareTemplates = []string{
	"settings " + settingsTemplate,
	"forget user={|ada}",
	"takeover planned={0|1} committed={0|1} outdated={0|0|1};" + registerTemplate + holdTemplate + "sync seen={|1|1|2|1s};" +
		registerTemplate + holdTemplate + "sync;{query|wait for=2s|history|publish};barrier history={0|1|1}",
}

type generator struct {
	*rand.Rand
	changesDelay bool
	commands     int
}

func (g *generator) next(run func(line string)) {
	g.commands++
	var template string
	switch i := g.IntN(len(commandTemplates) + 2); {
	case i < len(commandTemplates):
		template = commandTemplates[i]
	case i == len(commandTemplates) && g.changesDelay:
		template = "settings delay={0s|2s|5s|20s}"
	default:
		template = rareTemplates[g.IntN(len(rareTemplates))]
	}
	for line := range strings.SplitSeq(g.expand(template), ";") {
		run(line)
	}
}

func (g *generator) expand(template string) string {
	for {
		before, rest, found := strings.Cut(template, "{")
		if !found {
			return strings.ReplaceAll(template, "#", fmt.Sprint(g.commands))
		}
		list, after, _ := strings.Cut(rest, "}")
		choices := strings.Split(list, "|")
		template = before + choices[g.IntN(len(choices))] + after
	}
}
