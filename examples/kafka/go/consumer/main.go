// consumer TOPIC GROUP prints this member's share of the records, and commits them afterwards.
package main

import (
	"cmp"
	"context"
	"fmt"
	"log"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/twmb/franz-go/pkg/kgo"
)

func main() {
	servers := strings.Split(cmp.Or(os.Getenv("BOOTSTRAP_SERVERS"), "localhost:9092"), ",")
	client, err := kgo.NewClient(kgo.SeedBrokers(servers...), kgo.ConsumeTopics(os.Args[1]),
		kgo.ConsumerGroup(os.Args[2]), kgo.DisableAutoCommit())
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	signal.Ignore(syscall.SIGPIPE) // This signal would end the program before it leaves its group.
	for ctx.Err() == nil {
		fetches := client.PollFetches(ctx)
		fetches.EachError(func(_ string, _ int32, err error) { log.Print(err) })
		for _, record := range fetches.Records() {
			if _, err := fmt.Println(string(record.Value)); err != nil { // Process the record here.
				log.Panic(err) // Unlike log.Fatal, this closes the client.
			}
		}
		if err := client.CommitUncommittedOffsets(ctx); err != nil {
			log.Printf("some records may be delivered again: %v", err)
		}
	}
}
