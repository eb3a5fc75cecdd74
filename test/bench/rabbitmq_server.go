package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// rabbitScript starts a server in the foreground. The one on the PATH is a wrapper that changes the user.
const rabbitScript = "/usr/lib/rabbitmq/bin/rabbitmq-server"

// serve starts the servers and returns the first one's URL when all take connections. They have a port mapper of their
// own, so that they never meet another RabbitMQ on the machine.
func (e *rabbitEngine) serve(ctx context.Context, dir string) (url string, err error) {
	var ports []string
	for len(ports) < 1+2*e.nodes {
		port, err := freePort()
		if err != nil {
			return "", err
		}
		if p := strconv.Itoa(port); !slices.Contains(ports, p) {
			ports = append(ports, p)
		}
	}
	mapper, clients, peers := ports[0], ports[1:1+e.nodes], ports[1+e.nodes:]
	c, err := start(exec.Command("epmd", "-port", mapper, "-address", "127.0.0.1"))
	if err != nil {
		return "", err
	}
	e.children = append(e.children, c)
	if err := e.configure(dir); err != nil {
		return "", err
	}
	var urls []string
	for i := range e.nodes {
		cmd := exec.Command(rabbitScript)
		cmd.Dir = dir
		cmd.Env = append(os.Environ(), "HOME="+dir, "ERL_EPMD_PORT="+mapper, "ERL_EPMD_ADDRESS=127.0.0.1",
			"RABBITMQ_NODENAME="+rabbitNode(i), "RABBITMQ_NODE_IP_ADDRESS=127.0.0.1", "RABBITMQ_NODE_PORT="+clients[i],
			"RABBITMQ_DIST_PORT="+peers[i], "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS=-kernel inet_dist_use_interface {127,0,0,1}",
			"RABBITMQ_MNESIA_BASE="+filepath.Join(dir, "data"), "RABBITMQ_LOG_BASE="+filepath.Join(dir, "log"),
			"RABBITMQ_ENABLED_PLUGINS_FILE="+filepath.Join(dir, "plugins"), "RABBITMQ_CONF_ENV_FILE="+filepath.Join(dir, "none"),
			"RABBITMQ_CONFIG_FILE="+filepath.Join(dir, "rabbitmq.conf"))
		if c, err = start(cmd); err != nil {
			return "", err
		}
		e.children, urls = append(e.children, c), append(urls, "amqp://guest:guest@127.0.0.1:"+clients[i]+"/")
	}
	for _, url := range urls {
		if err := e.awaitServer(ctx, url); err != nil {
			return "", err
		}
	}
	return urls[0], nil
}

func rabbitNode(i int) string { return fmt.Sprintf("bench%d@localhost", i+1) }

// configure writes the files that all nodes share.
func (e *rabbitEngine) configure(dir string) error {
	conf := "log.console.level = warning\nlog.file = false\n"
	if e.nodes > 1 {
		conf += "cluster_formation.peer_discovery_backend = classic_config\n"
		for i := range e.nodes {
			conf += fmt.Sprintf("cluster_formation.classic_config.nodes.%d = %s\n", i+1, rabbitNode(i))
		}
	}
	write := func(name, text string) error { return os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600) }
	return errors.Join(write("rabbitmq.conf", conf), write("plugins", "[].\n"), write(".erlang.cookie", rand.Text()))
}

func (e *rabbitEngine) awaitServer(ctx context.Context, url string) error {
	return poll(ctx, 50*time.Millisecond, func() (bool, error) {
		for _, c := range e.children {
			if err := c.running(); err != nil {
				return false, err
			}
		}
		conn, err := amqp.Dial(url)
		if err != nil {
			return false, nil // it is starting
		}
		return true, conn.Close()
	})
}

// checkReplicas counts the queues' Raft directories. A node that fails to join starts alone, and RabbitMQ then declares
// queues with fewer replicas without an error.
func (e *rabbitEngine) checkReplicas(dir string) error {
	found, err := filepath.Glob(filepath.Join(dir, "data", "*", "quorum", "*", "*", "config"))
	if want := e.nodes * e.queues; err == nil && len(found) != want {
		return fmt.Errorf("the queues have %d replicas together, want %d", len(found), want)
	}
	return err
}
