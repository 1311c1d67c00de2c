package pusher

import (
	"errors"
	"fmt"

	"innkeeper/channel/frame"
	"innkeeper/transport/gateway"
	"innkeeper/transport/pusher/names"
	"innkeeper/transport/pusher/wire"
)

// clientEvent publishes a client's event. Only its name and data are taken from the message, so the sender cannot forge a user ID.
func (h *handler) clientEvent(c *gateway.Conn, app *App, m wire.Message) error {
	name, err := checkClientEvent(app, m)
	if err != nil {
		return fmt.Errorf("client event rejected: %w", err)
	}
	options, subscribed := c.Attachment(name.Pusher)
	if !subscribed {
		return fmt.Errorf("client event rejected: the connection is not subscribed to %q", name.Pusher)
	}
	data, wasString := wire.Text(m.Data)
	message := wire.NewMessage(m.Event, data)
	if app.Soketi {
		message.Extras = wire.Types{NumericUser: options.Enter != nil && options.Enter.HasNumericID(), RawData: !wasString}.Extras()
	}
	if options.Enter != nil {
		message.ClientID = options.Enter.ClientID
	} else if h.user != nil {
		message.ClientID = h.user.ID
	}
	h.msgSerial++
	c.Publish(gateway.Request{Ref: h.msgSerial, Name: name.Pusher, Items: 1}, gateway.Draft{Publish: &frame.Publish{
		Name: name.Channel, MsgSerial: h.msgSerial, Messages: []frame.Message{message},
		SkipHistory: name.Cache, // it must not replace the cached event
	}})
	return nil
}

func checkClientEvent(app *App, m wire.Message) (names.Name, error) {
	name, err := names.Parse(m.Channel)
	switch {
	case !app.ClientEvents:
		return name, errors.New("client events are off for this app; set pusher.client_events")
	case err != nil:
		return name, err
	case name.Kind != names.Private && name.Kind != names.Presence:
		return name, fmt.Errorf("%q is not a private or presence channel", name.Pusher)
	case name.Encrypted:
		return name, fmt.Errorf("%q is an encrypted channel", name.Pusher)
	}
	return name, names.CheckEvent(m.Event)
}
