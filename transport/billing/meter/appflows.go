package meter

// AppOfBoot identifies the part of an app that one boot serves.
type AppOfBoot struct{ App, Boot string }

// AppFlows breaks Flows down by app. It lacks the idle apps that reports omit.
func (b *Board) AppFlows() map[AppOfBoot]Flow {
	flows := map[AppOfBoot]Flow{}
	for id, k := range b.boots {
		if k.goneMs != 0 {
			continue
		}
		for i := range k.apps {
			in, out := k.apps[i].Counters.Flow()
			flows[AppOfBoot{k.apps[i].ID, id}] = Flow{k.apps[i].Connections, in, out}
		}
	}
	return flows
}
