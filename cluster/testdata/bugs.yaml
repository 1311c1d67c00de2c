# Planted bugs, which TestPlantedBugs runs. See Entry in cmd/internal/testkit/mutant.
- name: silence is death at once
  file: liveness.go
  old: 'case t.silence(p, now) >= expiry:'
  new: 'case t.silence(p, now) >= t.cfg.LeaseTTL/2:'
  run: TestAttachBehindCut
  want: G9
- name: what gossip does not see is dead
  file: decide.go
  old: 'causes := c.liveness.deaths(view, now)'
  new: "causes := c.liveness.deaths(view, now)\n\t\t\tfor _, p := range view.live() {\n\t\t\t\tgossips := p == c.me\n\t\t\t\tfor _, n := range c.directory.Nodes() { gossips = gossips || Peer(n.Peer) == p }\n\t\t\t\tif !gossips { causes[p] = \"gossip\" }\n\t\t\t}"
  run: TestDeafGossip
  want: G3|G9
- name: a gateway node's lease outlasts the leader's patience
  file: renew.go
  old: 'if r.self.lease.grant(res.ticket, min(a.ttl, r.cfg.LeaseTTL)) {'
  new: 'if IsGateway(r.me.Node) && r.self.lease.grant(res.ticket, 3*a.ttl) || r.self.lease.grant(res.ticket, a.ttl) {'
  run: TestGatewayCutOff
  want: G9
- name: a grant counts although the gateway node's mirror is behind
  file: gatewaynode.go
  old: 'return g.cfg.Mirror.UpdateMirror(ctx, false, fetch)'
  new: '_ = fetch; return nil'
  run: TestGatewayMirrorWithStaleUpstream
  want: mirror
- name: an unreachable leader does not suspect itself
  file: selfcheck.go
  old: 'if len(nodes) < majority(voters) {'
  new: 'if len(nodes) < voters {'
  also:
    - file: lastcopy.go
      old: 'if t.cfg.InSync == nil || t.cfg.Replicas == 0 {'
      new: 'if t.cfg.InSync == nil || t.cfg.Replicas >= 0 {'
  run: TestOneWayCuts/leader-drops
  want: G7
- name: a running member with the last copy is declared dead
  file: lastcopy.go
  old: 'if running && t.silence(p, now) < lastCopyFor &&'
  new: 'if running && t.silence(p, now) < 0 &&'
  run: TestLastCopiesAreSpared
  want: G7
