// worker TOPIC QUEUE prints records of a queue, and acknowledges each afterwards.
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
	client, err := kgo.NewClient(kgo.SeedBrokers(servers...), kgo.ConsumeTopics(os.Args[1]), kgo.ShareGroup(os.Args[2]))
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
			if _, err := fmt.Println(string(record.Value)); err != nil { // Do the work here.
				record.Ack(kgo.AckRelease)
				// An output error stops the worker, because it would repeat for every record.
				log.Panic(err) // Unlike log.Fatal, this closes the client.
			}
			record.Ack(kgo.AckAccept)
		}
		if err := client.FlushAcks(ctx); err != nil {
			log.Printf("some records may be delivered again: %v", err)
		}
	}
}
