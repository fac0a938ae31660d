package consoletest

import (
	"context"
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/internal/base/pacing"
)

var (
	screenshots = flag.String("screenshots", "", "directory into which the browser tests write a picture of each screen")
	screens     = flag.String("screens", "", "regular expression for the pages of which TestScreenshots takes pictures")
	warmUp      = flag.Duration("warm-up", 110*time.Second, "how long traffic runs before the screenshots")
)

const noScreenshots = "it only takes pictures, after minutes of traffic; run it with -args -screenshots=DIRECTORY"

// shop runs producers and consumers until the test ends. The group fraud-check cannot keep up.
func (s *site) shop() {
	ctx, began := s.t.Context(), time.Now()
	var running sync.WaitGroup
	producer := s.client()
	for topic, rate := range map[string]float64{"orders": 1500, "payments": 600, "page-views": 5000, "inventory": 80} {
		s.create(topic, 6, map[string]*string{"retention.ms": new("3600000")})
		running.Go(func() {
			for id := 0; pacing.Sleep(ctx, 100*time.Millisecond) == nil; {
				for range int(rate / 10 * (1 + 0.35*math.Sin(time.Since(began).Seconds()/9))) {
					id++
					customer := int(math.Pow(5000, rand.Float64()*rand.Float64()))
					producer.Produce(ctx, &kgo.Record{Topic: topic, Key: fmt.Appendf(nil, "customer-%d", customer), Headers: []kgo.RecordHeader{{Key: "trace-id", Value: fmt.Appendf(nil, "%016x", rand.Uint64())}},
						Value: fmt.Appendf(nil, `{"id":%d,"customer":%d,"total":%.2f,"currency":"EUR","items":[{"sku":"%X","quantity":%d}]}`, 9007199254740993+id, customer, 200*rand.Float64(), rand.Uint32(), 1+id%3)}, nil)
				}
			}
		})
	}
	for i, reader := range [][2]string{{"billing", "orders"}, {"billing", "orders"}, {"fraud-check", "payments"}, {"analytics", "page-views"}, {"search-index", "inventory"}} {
		consumer := s.client(kgo.ConsumerGroup(reader[0]), kgo.ConsumeTopics(reader[1]), kgo.ClientID(fmt.Sprint(reader[0], "-", i)), kgo.AutoCommitInterval(time.Second), kgo.FetchMinBytes(1<<16), kgo.FetchMaxWait(200*time.Millisecond))
		running.Go(func() {
			for pacing.Sleep(ctx, 200*time.Millisecond) == nil {
				consumer.PollRecords(ctx, map[bool]int{true: 30}[reader[0] == "fraud-check"])
			}
		})
	}
	s.t.Cleanup(running.Wait)
}

func TestScreenshots(t *testing.T) {
	if *screenshots == "" {
		t.Skip(noScreenshots)
	}
	s := startSite(t)
	s.shop()
	s.mirror()
	s.commit("nightly-export", "orders", 0, 0, 0, 0, 0, 0)
	worker := s.worker("mailer", "emails")
	for i := range 12 {
		s.produce(&kgo.Record{Topic: "emails", Value: fmt.Appendf(nil, `{"to":"customer-%d@example.org","template":"welcome"}`, i)})
		if i < 4 {
			s.finish(worker, kgo.AckReject)
		}
	}
	must(t, pacing.Sleep(context.Background(), *warmUp))
	b := startBrowser(t)
	for _, page := range []string{"overview", "topics", "topic?topic=orders", "topic-config?topic=orders", "hot-keys?topic=orders", "groups", "group?group=fraud-check",
		"records?topic=orders&q=eur&columns=total", "record?topic=orders&offset=40", "latency", "clients", "planner", "produce?topic=orders", "reset-offsets?group=nightly-export&to=10s", "transactions", "mirrors", "queues", "queue?group=mailer", "redrive?group=mailer",
		"broker?node=1", "create-topic", "alter-topic?topic=orders", "delete-topic?topic=orders", "schemas", "users", "acls", "quotas", "broker-config",
		"create-acl", "set-user", "set-quota", "delete-group?group=nightly-export", "reassignments", "disks", "salvage", "operations",
		"move-partition?topic=orders&partition=0", "rebalance", "create-mirror"} {
		if !regexp.MustCompile(*screens).MatchString(page) {
			continue
		}
		b.open(s.ui(page))
		name, _, _ := strings.Cut(page, "?")
		for _, look := range []struct {
			theme string
			width int
		}{{"light", 1440}, {"dark", 1440}, {"light", 390}} {
			b.do("Emulation.setEmulatedMedia", object{"features": []object{{"name": "prefers-color-scheme", "value": look.theme}}})
			b.resize(look.width, 600)
			height, _ := strconv.Atoi(b.value("document.documentElement.scrollHeight"))
			b.resize(look.width, min(height, 1300))
			b.screenshot(filepath.Join(*screenshots, fmt.Sprintf("%s-%s-%d.png", name, look.theme, look.width)))
		}
	}
}
