// franz-go. Called as `check` says.
package main

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

var (
	ctx     = context.Background()
	topic   = os.Args[3]
	servers = kgo.SeedBrokers(strings.Split(os.Args[2], ",")...)
)

func must[T any](value T, err error) T {
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	return value
}

func expect(holds bool, what any) {
	if !holds {
		must(0, fmt.Errorf("unexpected: %v", what))
	}
}

func retention(admin *kadm.Client) string {
	configs := must(must(admin.DescribeTopicConfigs(ctx, topic)).On(topic, nil))
	for _, config := range configs.Configs {
		if config.Key == "retention.ms" {
			return config.MaybeValue()
		}
	}
	return "none"
}

func settings(admin *kadm.Client) {
	expect(retention(admin) == "604800000", retention(admin))
	value := "86400000"
	change := []kadm.AlterConfig{{Op: kadm.SetConfig, Name: "retention.ms", Value: &value}}
	altered := must(admin.AlterTopicConfigs(ctx, change, topic))
	must(0, altered[0].Err)
	// The next broker that is asked may hear of the change a little later.
	for retention(admin) != value {
	}
	grown := must(admin.UpdatePartitions(ctx, 4, topic))
	must(0, grown.Error())
	ends := must(admin.ListEndOffsets(ctx, topic))
	must(0, must(admin.DeleteRecords(ctx, ends.Offsets())).Error())
	starts := must(admin.ListStartOffsets(ctx, topic))
	starts.Each(func(start kadm.ListedOffset) {
		end, _ := ends.Lookup(topic, start.Partition)
		expect(start.Offset == end.Offset, start)
	})
}

func produce() {
	client := must(kgo.NewClient(withSecurity(servers, kgo.DefaultProduceTopic(topic))...))
	// Produce would retry a failed login indefinitely.
	must(0, client.Ping(ctx))
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		value := []byte(lines.Text())
		client.Produce(ctx, &kgo.Record{Key: value, Value: value}, func(_ *kgo.Record, err error) {
			must(0, err)
		})
	}
	must(0, client.Flush(ctx))
}

func read(options ...kgo.Opt) *kgo.Client {
	options = append(options, servers, kgo.ConsumeTopics(topic))
	client := must(kgo.NewClient(withSecurity(options...)...))
	for left := must(strconv.Atoi(os.Args[4])); left > 0; {
		fetches := client.PollRecords(ctx, left)
		must(0, fetches.Err())
		fetches.EachRecord(func(record *kgo.Record) {
			fmt.Println(string(record.Value))
			left--
		})
	}
	return client
}

// transactions copies records with their offsets; each batch is aborted once, and read again.
func transactions() {
	copied := topic + "-copy"
	options := withSecurity(servers, kgo.ConsumeTopics(topic), kgo.ConsumerGroup(copied),
		kgo.TransactionalID(copied), kgo.RequireStableFetchOffsets(), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	session := must(kgo.NewGroupTransactSession(options...))
	defer session.Close()
	for left, commits := must(strconv.Atoi(os.Args[4])), false; left > 0; commits = !commits {
		fetches := session.PollRecords(ctx, 200)
		must(0, fetches.Err())
		must(0, session.Begin())
		fetches.EachRecord(func(record *kgo.Record) {
			value := record.Value
			if !commits {
				value = []byte("aborted")
			}
			session.Produce(ctx, &kgo.Record{Topic: copied, Key: record.Key, Value: value}, func(_ *kgo.Record, err error) {
				must(0, err)
			})
		})
		must(0, session.Client().Flush(ctx))
		if must(session.End(ctx, kgo.TransactionEndTry(commits))) {
			left -= fetches.NumRecords()
		}
	}
}

func main() {
	switch os.Args[1] {
	case "topics":
		admin := kadm.NewClient(must(kgo.NewClient(withSecurity(servers)...)))
		must(admin.CreateTopic(ctx, 3, -1, nil, topic))
		expect(must(admin.ListTopics(ctx)).Has(topic), "it is not listed")
	case "settings":
		settings(kadm.NewClient(must(kgo.NewClient(withSecurity(servers)...))))
	case "produce":
		produce()
	case "transactions":
		transactions()
	case "share":
		share()
	case "consume":
		read()
	case "group":
		client := read(kgo.ConsumerGroup(topic), kgo.DisableAutoCommit())
		must(0, client.CommitUncommittedOffsets(ctx))
		client.Close()
	}
}
