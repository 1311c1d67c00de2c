package wholenode

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"innkeeper/cmd/internal/testkit/nodetest"
	"innkeeper/packaging/libraries/go/backend"
)

// longQuestion has an answer that takes 75 s.
var longQuestion = strings.Repeat("a ", 75)

// leavingUser is a chat whose user asks longQuestion and leaves.
type leavingUser struct {
	*chatApp
	calls atomic.Int32 // of the model
}

func (u *leavingUser) agent(cfg backend.WorkConfig) (stop func()) {
	return u.work(cfg, answerObserved(0, func(*backend.Message) { u.calls.Add(1) }))
}

func (u *leavingUser) askAndLeave(questions ...string) {
	user := u.visit()
	u.ask(questions...)
	user.Goodbye()
	time.Sleep(10 * time.Second)
	if occupied := u.rest("GET", "/occupied", ""); strings.Contains(occupied, chatChannel) {
		u.Fatalf("the job delays the vacated event: %s", occupied)
	}
}

// expectEnd also checks that the group has forgotten the channel, or gives it an ordinary job.
func (u *leavingUser) expectEnd(calls int32, total int, replies ...string) {
	u.T.Helper()
	time.Sleep(70 * time.Second)
	u.expectReplies(replies...)
	if got := u.calls.Load(); got != calls {
		u.Fatalf("the model was called %d times, want %d", got, calls)
	}
	group := u.rest("GET", "/worker-groups/agents", "")
	u.Expect(group, fmt.Sprintf(`"assigned":%d,"waiting":0`, total))
	if strings.Contains(group, "failed_saves") {
		u.Fatalf("an answer counts as a failed save: %s", group)
	}
}

var leavingCases = map[string]func(*leavingUser){
	"the answers finish without the user": func(u *leavingUser) {
		defer u.agent(backend.WorkConfig{})()
		u.askAndLeave(longQuestion, "queued")
		u.expectEnd(2, 0, "complete: "+longQuestion, "complete: queued")
	},
	"a user who returns lifts the limit": func(u *leavingUser) {
		defer u.agent(backend.WorkConfig{VacatedTimeout: 20 * time.Second})()
		u.askAndLeave(longQuestion)
		u.visit()
		u.ask("next")
		u.expectEnd(2, 1, "complete: "+longQuestion, "complete: next")
	},
	"the limit fails what is left": func(u *leavingUser) {
		defer u.agent(backend.WorkConfig{VacatedTimeout: 1500 * time.Millisecond})()
		u.askAndLeave(longQuestion, "queued")
		u.expectEnd(1, 0, "interrupted: "+longQuestion[:14], "question.failed", "question.failed")
	},
	"a follow-up job outlives a deployment": func(u *leavingUser) {
		stop := u.agent(backend.WorkConfig{FinishTimeout: time.Second})
		u.askAndLeave(longQuestion)
		stop()
		time.Sleep(time.Minute)
		defer u.agent(backend.WorkConfig{})()
		u.expectEnd(2, 0, "complete: "+longQuestion)
	},
	"follow-up jobs use the remaining attempts": func(u *leavingUser) {
		defer u.agent(backend.WorkConfig{})()
		u.askAndLeave(longQuestion[:20] + "poison")
		u.expectEnd(3, 0, "interrupted: "+longQuestion[:20], "question.failed")
	},
	"a question that never had a job is answered": func(u *leavingUser) {
		user := u.visit()
		u.agent(backend.WorkConfig{})()
		user.Goodbye()
		u.askAndLeave("why")
		defer u.agent(backend.WorkConfig{})()
		u.expectEnd(1, 0, "complete: why")
	},
	"a job that does not read stops with the vacated event, and gets no successor": func(u *leavingUser) {
		var running atomic.Bool
		defer u.work(backend.WorkConfig{}, func(ctx context.Context, _ *backend.Job) error {
			u.calls.Add(1)
			running.Store(true)
			<-ctx.Done()
			running.Store(false)
			return ctx.Err()
		})()
		u.askAndLeave("why")
		if running.Load() {
			u.Fatalf("the job is still running")
		}
		u.expectEnd(1, 0)
	},
}

func TestAnswersOutlastTheirUsers(t *testing.T) {
	nodetest.Run(t, nodetest.Options{}, func(c *nodetest.Cluster) {
		for name, test := range leavingCases {
			c.Go(name, func(a *nodetest.App) { test(&leavingUser{chatApp: newChatApp(a, `,"persist":"1h"`)}) })
		}
	})
}
