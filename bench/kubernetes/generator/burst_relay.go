// A relay that adds a round-trip time to a client's connection.
package main

import (
	"net"
	"slices"
	"time"
)

// Their product limits the bytes in flight in each direction, like a TCP window.
const packetBytesMax, packetsMax = 16 << 10, 256

// relayed returns the client's end of the relay. Closing either end closes the other.
func relayed(server net.Conn, roundTrip time.Duration) net.Conn {
	client, relay := net.Pipe()
	go forward(relay, server, roundTrip/2)
	go forward(server, relay, roundTrip/2)
	return client
}

func forward(from, to net.Conn, delay time.Duration) {
	type packet struct {
		due  time.Time
		data []byte
	}
	inFlight := make(chan packet, packetsMax)
	defer close(inFlight)
	go func() {
		defer to.Close()
		for next := range inFlight {
			time.Sleep(time.Until(next.due))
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
