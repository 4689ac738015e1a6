// clients.go: the clients that use etcd's Go library, and the load on kube-apiserver. Benchmarks/setup.sh builds it.
// Belongs here: requests, watches and the lock, printed as the events of events.py. Never here: judging them.
package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"strings"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.uber.org/zap"
)

const interval = 200 * time.Millisecond

var (
	endpoints = flag.String("endpoints", "", "client URLs, the sick member's first")
	name      = flag.String("name", "go", "name of the lock, and prefix of the ConfigMaps")
	isLocal   = flag.Bool("local", false, "run only the clients with one endpoint, on the member's host")
	apiServer = flag.String("api-server", "", "URL of kube-apiserver, if there is one")
	ca        = flag.String("cacert", "", "CA of the servers")
	cert      = flag.String("cert", "", "client certificate")
	key       = flag.String("key", "", "its key")
	watched   = flag.String("watch", "", "prefix to watch")
	deadline  = flag.Duration("deadline", 0, "deadline of a request")
	ttl       = flag.Int("ttl", 0, "TTL of the lock's lease in seconds")
	output    = log.New(os.Stdout, "", 0)
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func emit(source string, start time.Time, revision int64, err error) {
	event := map[string]any{"source": source, "revision": revision,
		"start": float64(start.UnixMicro()) / 1e6, "end": float64(time.Now().UnixMicro()) / 1e6}
	if err != nil {
		event["error"] = err.Error()
	}
	output.Print(string(must(json.Marshal(event))))
}

// load sends requests at a fixed rate, so that one that hangs does not hide the next ones.
func load(source string, period time.Duration, request func(context.Context, int) (int64, error)) {
	ticks := time.Tick(period)
	for number := 0; ; number++ {
		<-ticks
		go func(number int) {
			ctx, cancel := context.WithTimeout(context.Background(), *deadline)
			defer cancel()
			start := time.Now()
			revision, err := request(ctx, number)
			emit(source, start, revision, err)
		}(number)
	}
}

func putAndGet(source string, client *clientv3.Client) {
	load(source, interval, func(ctx context.Context, number int) (_ int64, err error) {
		if number%2 == 0 {
			_, err = client.Put(ctx, "/"+source, fmt.Sprint(number))
		} else {
			_, err = client.Get(ctx, "/"+source)
		}
		return 0, err
	})
}

// watch requires a leader, as kube-apiserver does, and resumes whenever the server cancels it.
func watch(client *clientv3.Client) {
	for next := int64(0); ; time.Sleep(interval) {
		ctx, cancel := context.WithCancel(clientv3.WithRequireLeader(context.Background()))
		for response := range client.Watch(ctx, *watched, clientv3.WithPrefix(), clientv3.WithRev(next)) {
			for _, event := range response.Events {
				next = event.Kv.ModRevision + 1
			}
			emit("go watch", time.Now(), next-1, response.Err())
		}
		cancel()
	}
}

type object struct {
	Metadata struct {
		ResourceVersion int64 `json:",string"`
	}
}

func createConfigMaps(source string, client *http.Client, url string) {
	load(source, interval, func(ctx context.Context, number int) (int64, error) {
		body := strings.NewReader(fmt.Sprintf(`{"metadata":{"name":"%s-%d"}}`, *name, number))
		request := must(http.NewRequestWithContext(ctx, "POST", url, body))
		request.Header.Set("Content-Type", "application/json")
		response, err := client.Do(request)
		if err != nil {
			return 0, err
		}
		defer response.Body.Close()
		if response.StatusCode != http.StatusCreated {
			text, _ := io.ReadAll(response.Body)
			return 0, fmt.Errorf("%s: %s", response.Status, text)
		}
		var created object
		err = json.NewDecoder(response.Body).Decode(&created)
		return created.Metadata.ResourceVersion, err
	})
}

// probeLiveness asks every second, so that measures.py can try each phase of a kubelet's longer period.
func probeLiveness(client *http.Client, url string) {
	load("kubeadm livez", time.Second, func(ctx context.Context, _ int) (int64, error) {
		response, err := client.Do(must(http.NewRequestWithContext(ctx, "GET", url, nil)))
		if err != nil {
			return 0, err
		}
		defer response.Body.Close()
		if response.StatusCode != http.StatusOK {
			return 0, fmt.Errorf("%s", response.Status)
		}
		return 0, nil
	})
}

// watchConfigMaps starts each watch with the contents of the API server's cache, as an informer does.
func watchConfigMaps(client *http.Client, url string) {
	for ; ; time.Sleep(interval) {
		response, err := client.Get(url + "?watch=true&resourceVersion=0")
		if err != nil {
			continue
		}
		for decoder := json.NewDecoder(response.Body); response.StatusCode == http.StatusOK; {
			var event struct{ Object object }
			if decoder.Decode(&event) != nil {
				break
			}
			emit("kube watch", time.Now(), event.Object.Metadata.ResourceVersion, nil)
		}
		response.Body.Close()
	}
}

func main() {
	flag.Parse()
	urls := strings.Split(*endpoints, ",")
	files := transport.TLSInfo{TrustedCAFile: *ca, CertFile: *cert, KeyFile: *key}
	// The keepalive settings are kube-apiserver's.
	config := clientv3.Config{Endpoints: urls[:1], TLS: must(files.ClientConfig()), Logger: zap.NewNop(),
		DialKeepAliveTime: 30 * time.Second, DialKeepAliveTimeout: 10 * time.Second}
	web := &http.Client{Transport: &http.Transport{TLSClientConfig: must(files.ClientConfig()), ForceAttemptHTTP2: true}}
	configMaps := *apiServer + "/api/v1/namespaces/default/configmaps"
	if *isLocal {
		if *apiServer != "" {
			go createConfigMaps("kubeadm", web, configMaps)
			go probeLiveness(web, *apiServer+"/livez")
		}
		putAndGet("single", must(clientv3.New(config)))
		return
	}
	go putAndGet("remote", must(clientv3.New(config)))
	if *apiServer != "" {
		go createConfigMaps("kube", web, configMaps)
		go watchConfigMaps(web, configMaps)
	}

	// The client gets the other endpoints only after its streams are open, so these are on the sick member.
	client := must(clientv3.New(config))
	go watch(client)
	session := must(concurrency.NewSession(client, concurrency.WithTTL(*ttl)))
	if err := concurrency.NewMutex(session, "/locks/"+*name).Lock(context.Background()); err != nil {
		log.Fatal(err)
	}
	<-must(client.KeepAlive(context.Background(), session.Lease()))
	client.SetEndpoints(urls...)
	go putAndGet("go", client)
	<-session.Done()
	emit("go lease", time.Now(), 0, fmt.Errorf("the session ended"))
	select {}
}
