// Connections that stop reading and sending during a burst, usually inside a message.
package main

import (
	"net"
	"sync/atomic"
	"time"
)

// A pause begins when the first connection stops, and ends for all connections together. Separate pauses would add up
// with any server, because one paused client can block a proxy's shared connection.
type pause struct {
	Stride, Ms int
	isArmed    atomic.Bool
	end        atomic.Pointer[time.Time]
}

func (p *pause) hasBegun() bool { return p.end.Load() != nil }

func (p *pause) wait() {
	if !p.hasBegun() {
		end := time.Now().Add(time.Duration(p.Ms) * time.Millisecond)
		p.end.CompareAndSwap(nil, &end)
	}
	time.Sleep(time.Until(*p.end.Load()))
}

// pausingConn joins the pause when it has transferred afterBytes since the pause was armed.
type pausingConn struct {
	net.Conn
	pause       *pause
	afterBytes  int64
	transferred atomic.Int64
}

func (c *pausingConn) Read(buffer []byte) (int, error) {
	count, err := c.Conn.Read(buffer)
	c.transfer(count)
	return count, err
}

func (c *pausingConn) Write(data []byte) (int, error) {
	c.transfer(len(data))
	return c.Conn.Write(data)
}

func (c *pausingConn) transfer(bytes int) {
	if c.pause.isArmed.Load() && c.transferred.Add(int64(bytes)) > c.afterBytes {
		c.pause.wait()
	}
}
