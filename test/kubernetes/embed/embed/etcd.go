package embed

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
)

// The message that a member logs when it is ready.
const readyLine = "ready to serve client requests"

// The number of log lines to include in an error.
const lastLines = 30

// Etcd is one running member.
type Etcd struct {
	Server *Server
	errors chan error
}

// Server has the methods of EtcdServer that the tests call.
type Server struct {
	clientURLs []string
	process    *os.Process
	ready      chan struct{}
	ended      chan struct{}
	stopping   sync.Once
	isStopped  chan struct{}
}

// Cluster provides the client URLs.
type Cluster struct{ clientURLs []string }

// StartEtcd starts the program without waiting for readiness.
func StartEtcd(config *Config) (*Etcd, error) {
	program := os.Getenv("QUORATE_ETCD")
	if program == "" {
		return nil, errors.New("QUORATE_ETCD is not set")
	}
	command := exec.Command(program, config.flags()...)
	log, err := command.StderrPipe()
	if err != nil {
		return nil, err
	}
	if err := command.Start(); err != nil {
		return nil, err
	}
	server := &Server{
		clientURLs: strings.Split(join(config.AdvertiseClientUrls), ","),
		process:    command.Process,
		ready:      make(chan struct{}),
		ended:      make(chan struct{}),
		isStopped:  make(chan struct{}),
	}
	etcd := &Etcd{Server: server, errors: make(chan error, 1)}
	go func() {
		last := server.follow(bufio.NewReader(log))
		err := command.Wait()
		select {
		case <-server.isStopped:
		default:
			etcd.errors <- fmt.Errorf("%s exited unexpectedly: %v\n%s", program, err, strings.Join(last, ""))
		}
		close(etcd.errors)
		close(server.ended)
	}()
	return etcd, nil
}

// Err receives an error if the member exits unexpectedly, and is closed after any exit.
func (e *Etcd) Err() <-chan error { return e.errors }

// Close stops the member and waits for it to exit.
func (e *Etcd) Close() {
	e.Server.Stop()
	<-e.Server.ended
}

func (s *Server) ReadyNotify() <-chan struct{} { return s.ready }

func (s *Server) Cluster() Cluster { return Cluster{s.clientURLs} }

func (c Cluster) ClientURLs() []string { return c.clientURLs }

func (s *Server) Stop() {
	s.stopping.Do(func() {
		close(s.isStopped)
		_ = s.process.Signal(syscall.SIGTERM)
	})
}

// follow reads the log to its end and returns its last lines.
func (s *Server) follow(log *bufio.Reader) []string {
	var last []string
	isReady := false
	for {
		line, err := log.ReadString('\n')
		if err != nil {
			return last
		}
		if !isReady && strings.Contains(line, readyLine) {
			isReady = true
			close(s.ready)
		}
		last = append(last, line)
		if len(last) > lastLines {
			last = last[1:]
		}
	}
}
