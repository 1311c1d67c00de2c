// Package configsource has the parts of loading a configuration that innkeeper serve shares with the config commands.
package configsource
