package main

// Client libraries start a connection with HELLO, which chooses the version of the protocol and may log in.
// Some then ask INFO whether the server has finished loading.

import (
	"bufio"
	"context"
	"errors"
	"fmt"

	"github.com/tidwall/redcon"

	"ringlog/extension"
)

const (
	// redisVersion is the release of Redis whose syntax the commands have.
	redisVersion = "6.2.0"
	info         = "# Server\r\nredis_version:" + redisVersion + "\r\nredis_mode:standalone\r\n\r\n# Persistence\r\nloading:0\r\n"
)

var (
	errLogin   = fmt.Errorf("%w: log in with AUTH", extension.ErrUnauthenticated)
	errVersion = errors.New("unsupported protocol version")
)

func (c *connection) hello(ctx context.Context, args [][]byte, out *bufio.Writer) error {
	resp3 := c.resp3
	if len(args) > 0 {
		if !is(args[0], "2") && !is(args[0], "3") {
			return errVersion
		}
		resp3, args = is(args[0], "3"), args[1:]
	}
	for len(args) > 0 {
		switch {
		case is(args[0], "AUTH") && len(args) >= 3:
			if err := c.Login(ctx, extension.Credentials{User: string(args[1]), Password: string(args[2])}); err != nil {
				return err
			}
			args = args[3:]
		case is(args[0], "SETNAME") && len(args) >= 2:
			args = args[2:]
		default:
			return errSyntax
		}
	}
	if c.LoginRequired() {
		return errLogin
	}
	c.resp3 = resp3

	const pairs = 6
	reply, version := redcon.AppendArray(nil, 2*pairs), 2
	if resp3 {
		reply, version = appendMap(nil, pairs), 3
	}
	for _, word := range []any{"server", "ringlog", "version", redisVersion, "mode", "standalone", "role", "master", "id", redcon.SimpleInt(0), "proto", redcon.SimpleInt(version)} {
		reply = redcon.AppendAny(reply, word)
	}
	out.Write(reply)
	return nil
}

// appendMap starts a map, which only version 3 of the protocol has.
func appendMap(reply []byte, pairs int) []byte { return fmt.Appendf(reply, "%%%d\r\n", pairs) }
