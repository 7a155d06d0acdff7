// Relays that add a round-trip time to a client's or a peer's connection.
package main

import (
	"fmt"
	"net"
	"runtime"
	"slices"
	"syscall"
	"time"
)

// Their product limits the bytes in flight in each direction, like a TCP window.
const packetBytesMax, packetsMax = 16 << 10, 256

// relayed returns the client's end of the relay. Closing either end closes the other.
func relayed(server net.Conn, roundTrip time.Duration) net.Conn {
	client, relay := net.Pipe()
	go forward(relay, server, roundTrip/2, time.Sleep)
	go forward(server, relay, roundTrip/2, time.Sleep)
	return client
}

// portRelay forwards one local port to another.
type portRelay struct {
	Port, TargetPort int
	RoundTripMs      float64
}

// serveRelays never returns.
func serveRelays(relays []portRelay) {
	// A goroutine in sleepExactly occupies a processor.
	runtime.GOMAXPROCS(16)
	for _, relay := range relays {
		go relay.serve()
	}
	select {}
}

func (r portRelay) serve() {
	listener := must(net.Listen("tcp", fmt.Sprint("127.0.0.1:", r.Port)))
	delay := time.Duration(r.RoundTripMs / 2 * float64(time.Millisecond))
	for {
		client := must(listener.Accept())
		server, err := net.Dial("tcp", fmt.Sprint("127.0.0.1:", r.TargetPort))
		if err != nil {
			client.Close()
			continue
		}
		go forward(client, server, delay, sleepExactly)
		go forward(server, client, delay, sleepExactly)
	}
}

// sleepExactly blocks the thread, because Go's timers are too coarse for one millisecond.
func sleepExactly(duration time.Duration) {
	remaining := syscall.NsecToTimespec(int64(duration))
	for duration > 0 && syscall.Nanosleep(&remaining, &remaining) == syscall.EINTR {
	}
}

func forward(from, to net.Conn, delay time.Duration, sleep func(time.Duration)) {
	type packet struct {
		due  time.Time
		data []byte
	}
	inFlight := make(chan packet, packetsMax)
	defer close(inFlight)
	go func() {
		defer to.Close()
		for next := range inFlight {
			sleep(time.Until(next.due))
			// The opposite direction detects a closed connection when it reads.
			_, _ = to.Write(next.data)
		}
	}()
	buffer := make([]byte, packetBytesMax)
	for {
		count, err := from.Read(buffer)
		if err != nil {
			return
		}
		inFlight <- packet{time.Now().Add(delay), slices.Clone(buffer[:count])}
	}
}
