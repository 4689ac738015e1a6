// shapes.go: loads an etcd v3 server with Kubernetes-sized objects and prints one JSON line per phase.
// Belongs here: the objects, the phases and the counters. Never here: starting servers (shapes.sh).
//
//	shapes -endpoints A,B,C -pids 1,2,3 [-keys 100000] [-size 4096] [-kind object|random] PHASE...
//
// Phases: load update watch get page list count compact delete idle.
//
// cpu_us, disk_bytes and peer_bytes are summed over the members and divided by n, the number of operations or keys.
// Memory and database size are those of the largest member at the end of the phase. bystander_ms is the maximum
// latency of a small put that a separate client sends during the phase. With -device, the counters of a phase that
// writes are read once the device is quiet, so that deferred writes count for the phase that caused them.
package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"math/rand"
	"net/http"
	"os"
	"sort"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

var (
	endpoints = flag.String("endpoints", "http://127.0.0.1:2379", "comma-separated client URLs, without TLS")
	pids      = flag.String("pids", "", "comma-separated process IDs of the servers")
	device    = flag.String("device", "", "block device that holds only the servers' data, such as loop3")
	label     = flag.String("label", "", "label of each output line")
	keys      = flag.Int("keys", 100000, "number of objects")
	size      = flag.Int("size", 4096, "object size in bytes")
	kind      = flag.String("kind", "object", "object: text in which an update changes a few fields; random: incompressible, as with encryption at rest")
	ops       = flag.Int("ops", 50000, "number of requests in the update, watch and get phases")
	clients   = flag.Int("clients", 64, "number of concurrent requests")
	rate      = flag.Float64("rate", 0, "requests per second (0: unlimited)")
	idleFor   = flag.Duration("idle", 20*time.Second, "duration of the idle phase")
	bg        = context.Background()
)

const prefix = "/registry/pods/"

func must(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, "shapes:", err)
		os.Exit(1)
	}
}

// Keys are scattered over the key space, as pod names are.
func keyOf(i int) string {
	h := uint32(i) * 2654435761
	return fmt.Sprintf("%steam-%03d/worker-%08x-%d", prefix, h%200, h, i)
}

var words = strings.Fields(`metadata labels annotations ownerReferences managedFields containers image env volumeMounts
	resources limits requests cpu memory tolerations conditions lastTransitionTime Ready ContainersReady PodScheduled
	app.kubernetes.io/name app.kubernetes.io/instance registry.example/team/service kube-api-access serviceaccount`)

// An object shares its field names with all others, has its own IDs, and differs from its previous version in
// three short places. LZ4 compresses it to about half its size.
func valueOf(i, version int) string {
	b := make([]byte, 0, *size+64)
	if *kind == "random" {
		b = b[:*size]
		rand.New(rand.NewSource(int64(i)<<20 + int64(version))).Read(b)
		return string(b)
	}
	shared, own := uint64(i%50+1), uint64(i)*0x9e3779b97f4a7c15+1
	for len(b) < *size {
		shared = shared*6364136223846793005 + 1442695040888963407
		b = append(append(append(b, `"f:`...), words[shared>>33%uint64(len(words))]...), `":`...)
		if shared>>60 < 7 {
			own = own*6364136223846793005 + 1442695040888963407
			b = strconv.AppendUint(b, own, 36)
		}
	}
	b = b[:*size]
	for n := 1; n <= 3 && *size >= 128; n++ {
		copy(b[*size*n/4:], strconv.FormatUint(uint64(version*7919+n)*0x9e3779b97f4a7c15, 36))
	}
	return string(b)
}

func field(path, name string) float64 {
	text, _ := os.ReadFile(path)
	for _, line := range strings.Split(string(text), "\n") {
		if f := strings.Fields(line); len(f) > 1 && f[0] == name+":" {
			v, _ := strconv.ParseFloat(f[1], 64)
			return v
		}
	}
	return 0
}

type usage struct{ cpu, disk, peer, resident, anonymous, database float64 }

// Bytes to disk come from the block device. A process's write_bytes counts whole folios, which overstates them.
func diskBytes() float64 {
	stat, err := os.ReadFile("/sys/block/" + *device + "/stat")
	if err != nil {
		return 0
	}
	sectors, _ := strconv.ParseFloat(strings.Fields(string(stat))[6], 64)
	return sectors * 512
}

// settle waits until less than 1 MB was written in six seconds, or for two minutes.
func settle() {
	for round, before := 0, 0.0; round < 20 && diskBytes()-before > 1e6; round++ {
		before = diskBytes()
		time.Sleep(6 * time.Second)
	}
}

func measure() (u usage) {
	u.disk = diskBytes()
	for _, pid := range strings.Split(*pids, ",") {
		stat, err := os.ReadFile("/proc/" + pid + "/stat")
		must(err)
		f := strings.Fields(string(stat[strings.LastIndexByte(string(stat), ')')+2:]))
		user, _ := strconv.ParseFloat(f[11], 64)
		system, _ := strconv.ParseFloat(f[12], 64)
		u.cpu += (user + system) / 100
		u.resident = max(u.resident, field("/proc/"+pid+"/status", "VmRSS")/1024)
		u.anonymous = max(u.anonymous, field("/proc/"+pid+"/status", "RssAnon")/1024)
	}
	for _, e := range strings.Split(*endpoints, ",") {
		r, err := http.Get(e + "/metrics")
		must(err)
		text, _ := io.ReadAll(r.Body)
		r.Body.Close()
		for _, line := range strings.Split(string(text), "\n") {
			v, _ := strconv.ParseFloat(line[strings.LastIndexByte(line, ' ')+1:], 64)
			if strings.HasPrefix(line, "etcd_network_peer_sent_bytes_total") {
				u.peer += v
			} else if strings.HasPrefix(line, "etcd_mvcc_db_total_size_in_bytes") {
				u.database = max(u.database, v/1e6)
			}
		}
	}
	return
}

// each runs n requests and returns their sorted latencies in ms.
func each(cs []*clientv3.Client, n int, do func(c *clientv3.Client, i int) error) ([]float64, error) {
	times := make([]float64, n)
	var next atomic.Int64
	var failure atomic.Pointer[error]
	var group sync.WaitGroup
	begin := time.Now()
	for w := 0; w < *clients; w++ {
		group.Add(1)
		go func(c *clientv3.Client) {
			defer group.Done()
			for i := int(next.Add(1)) - 1; i < n; i = int(next.Add(1)) - 1 {
				if *rate > 0 {
					time.Sleep(time.Until(begin.Add(time.Duration(float64(i) / *rate * 1e9))))
				}
				t := time.Now()
				if err := do(c, i); err != nil {
					failure.Store(&err)
				}
				times[i] = time.Since(t).Seconds() * 1000
			}
		}(cs[w%len(cs)])
	}
	group.Wait()
	sort.Float64s(times)
	if err := failure.Load(); err != nil {
		return times, *err
	}
	return times, nil
}

func write(c *clientv3.Client, i, version int) error {
	k := keyOf(i)
	_, err := c.Txn(bg).If(clientv3.Compare(clientv3.ModRevision(k), ">", -1)).
		Then(clientv3.OpPut(k, valueOf(i, version))).Else(clientv3.OpGet(k)).Commit()
	return err
}

func scattered(i int) int { return int(uint64(i+1) * 0x9e3779b97f4a7c15 >> 20 % uint64(*keys)) }

func run(cs []*clientv3.Client, phase string) (n int, times []float64, err error) {
	c, version := cs[0], int(time.Now().Unix()%100000)
	update := func(c *clientv3.Client, i int) error { return write(c, scattered(i), version+i) }
	switch phase {
	case "load":
		times, err = each(cs, *keys, func(c *clientv3.Client, i int) error { return write(c, i, 0) })
	case "update":
		times, err = each(cs, *ops, update)
	case "watch": // updates, while each member serves one watch with previous values, as for an API server's watch cache
		ctx, cancel := context.WithTimeout(bg, 10*time.Minute)
		defer cancel()
		var group sync.WaitGroup
		for _, c := range cs {
			events := c.Watch(ctx, prefix, clientv3.WithPrefix(), clientv3.WithPrevKV(), clientv3.WithCreatedNotify())
			<-events
			group.Add(1)
			go func() {
				defer group.Done()
				seen := 0
				for r := range events {
					if seen += len(r.Events); seen >= *ops {
						return
					}
				}
			}()
		}
		if times, err = each(cs, *ops, update); err != nil {
			cancel()
		}
		group.Wait()
	case "get":
		times, err = each(cs, *ops, func(c *clientv3.Client, i int) error { _, e := c.Get(bg, keyOf(scattered(i))); return e })
	case "page", "list":
		limit := map[string]int64{"page": 500, "list": 10000}[phase]
		for from, revision := prefix, int64(0); ; {
			r, e := c.Get(bg, from, clientv3.WithRange(clientv3.GetPrefixRangeEnd(prefix)), clientv3.WithLimit(limit), clientv3.WithRev(revision))
			if e != nil {
				return n, nil, e
			}
			if n += len(r.Kvs); !r.More {
				return
			}
			if from = string(r.Kvs[len(r.Kvs)-1].Key) + "\x00"; revision == 0 {
				revision = r.Header.Revision
			}
		}
	case "count":
		r, e := c.Get(bg, prefix, clientv3.WithPrefix(), clientv3.WithCountOnly())
		if e != nil {
			return 0, nil, e
		}
		n = int(r.Count)
	case "compact":
		r, e := c.Get(bg, "none")
		must(e)
		_, err = c.Compact(bg, r.Header.Revision, clientv3.WithCompactPhysical())
		n = 1
	case "delete":
		r, e := c.Delete(bg, prefix, clientv3.WithPrefix())
		if e != nil {
			return 0, nil, e
		}
		n = int(r.Deleted)
	case "idle":
		time.Sleep(*idleFor)
		n = int(idleFor.Seconds())
	default:
		must(fmt.Errorf("unknown phase %q", phase))
	}
	return max(n, len(times)), times, err
}

// bystander puts a small key 20 times a second until it is stopped, and reports the maximum latency in ms.
func bystander(c *clientv3.Client, stop chan bool, longest chan float64, failure *error) {
	most := 0.0
	for {
		select {
		case <-stop:
			longest <- most
			return
		case <-time.After(50 * time.Millisecond):
			t := time.Now()
			if _, err := c.Put(bg, "/registry/leases/bystander", "renewed"); err != nil {
				*failure = fmt.Errorf("small put: %w", err)
			}
			most = max(most, time.Since(t).Seconds()*1000)
		}
	}
}

func main() {
	flag.Parse()
	var cs []*clientv3.Client
	for _, e := range strings.Split(*endpoints+","+strings.Split(*endpoints, ",")[0], ",") {
		c, err := clientv3.New(clientv3.Config{Endpoints: []string{e}, DialTimeout: 10 * time.Second})
		must(err)
		cs = append(cs, c)
	}
	round := func(v float64) float64 { return float64(int64(v*10+0.5)) / 10 }
	for _, phase := range flag.Args() {
		stop, longest := make(chan bool), make(chan float64)
		var bystanderErr error
		go bystander(cs[len(cs)-1], stop, longest, &bystanderErr)
		before, begin := measure(), time.Now()
		n, times, err := run(cs[:len(cs)-1], phase)
		seconds := time.Since(begin).Seconds()
		close(stop)
		wait := <-longest
		if err == nil {
			err = bystanderErr
		}
		if strings.Contains("load update watch compact", phase) {
			settle()
		}
		after, per := measure(), float64(max(n, 1))
		line := map[string]any{"label": *label, "phase": phase, "n": n, "seconds": round(seconds),
			"cpu_us": round((after.cpu - before.cpu) * 1e6 / per), "disk_bytes": round((after.disk - before.disk) / per),
			"peer_bytes": round((after.peer - before.peer) / per), "resident_mb": round(after.resident),
			"anonymous_mb": round(after.anonymous), "database_mb": round(after.database), "bystander_ms": round(wait)}
		if len(times) > 0 {
			line["p50_ms"], line["p99_ms"] = round(times[len(times)/2]), round(times[len(times)*99/100])
		}
		if err != nil {
			line["error"] = err.Error()
		}
		text, _ := json.Marshal(line)
		fmt.Println(string(text))
	}
}
