// client.go: small programs that use etcd's Go client as its documentation shows.
//
//	go-client watch|watch-tuned|session|mutex|election|stm
//
// Each handles every error that the library reports, so a finding is about the library or its defaults.
package main

import (
	"context"
	"log"
	"os"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

var background = context.Background()

func watch(ctx context.Context, client *clientv3.Client) error {
	list, err := client.Get(ctx, "/config/", clientv3.WithPrefix())
	if err != nil {
		return err
	}
	for response := range client.Watch(ctx, "/config/", clientv3.WithPrefix(), clientv3.WithRev(list.Header.Revision+1)) {
		err = response.Err()
	}
	return err
}

// inSession runs begin in a new session, and waits until that ends.
func inSession(client *clientv3.Client, begin func(*concurrency.Session) error) error {
	session, err := concurrency.NewSession(client, concurrency.WithTTL(6))
	if err != nil {
		return err
	}
	defer session.Close()
	if err := begin(session); err != nil {
		return err
	}
	<-session.Done()
	return nil
}

func step(mode string, client *clientv3.Client) error {
	write := func(options ...clientv3.OpOption) error {
		_, err := client.Put(background, "/state", "mine", options...)
		return err
	}
	switch mode {
	case "watch":
		return watch(background, client)
	case "watch-tuned":
		return watch(clientv3.WithRequireLeader(background), client)
	case "stm":
		_, err := concurrency.NewSTM(client, func(stm concurrency.STM) error {
			stm.Put("/count", stm.Get("/count")+"1")
			return nil
		})
		return err
	}
	return inSession(client, func(session *concurrency.Session) (err error) {
		switch mode {
		case "session":
			return write(clientv3.WithLease(session.Lease()))
		case "mutex":
			err = concurrency.NewMutex(session, "/lock").Lock(background)
		case "election":
			err = concurrency.NewElection(session, "/election").Campaign(background, "me")
		default:
			log.Fatalf("unknown mode %q", mode)
		}
		if err != nil {
			return err
		}
		// One write, right after the library has reported success.
		return write()
	})
}

func main() {
	config := clientv3.Config{
		Endpoints: strings.Split(os.Getenv("ETCD_ENDPOINTS"), ","), DialTimeout: 5 * time.Second,
		Username: os.Getenv("ETCD_USERNAME"), Password: os.Getenv("ETCD_PASSWORD"),
	}
	if os.Args[1] == "watch-tuned" {
		config.DialKeepAliveTime, config.DialKeepAliveTimeout = 10*time.Second, 3*time.Second
	}
	client, err := clientv3.New(config)
	if err != nil {
		log.Fatal(err)
	}
	for {
		log.Println("step ended:", step(os.Args[1], client))
		time.Sleep(200 * time.Millisecond)
	}
}
