// Asks for what Redpanda Console shows, by the client that it has, and looks at the answers. Prints the pages that
// work.
//
// Keys and versions of the protocol: Overview 18v4 3v13; Brokers 3v13 32v4 35v4; Topics 3v13 32v4 19v7 37v3 44v1; Messages
// 0v13 1v18 2v10 21v2 22v4 and a group's; Consumer groups 16v5 10v6 15v5 9v9 8v9 47v0 42v2; Reassignments 45v1 46v0 3v13;
// ACLs 29v3; Quotas 48v1.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sr"
)

const records = 100

var (
	ctx, _  = context.WithTimeout(context.Background(), 25*time.Second)
	servers = kgo.SeedBrokers(strings.Split(os.Args[2], ",")...)
	topic   = os.Args[3]
	client  = must(kgo.NewClient(servers))
	admin   = kadm.NewClient(client)
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func expect(holds bool, found any) {
	if !holds {
		panic(fmt.Sprintf("unexpected: %v", found))
	}
}

func open(name string, page func()) {
	defer func() {
		if failure := recover(); failure != nil {
			fmt.Fprintf(os.Stderr, "%s: %v\n", name, failure)
		} else {
			fmt.Println(name)
		}
	}()
	page()
}

func overview() {
	cluster := must(admin.Metadata(ctx))
	expect(len(cluster.Brokers) == 3 && cluster.Controller > 0 && cluster.Cluster != "", cluster)
	must(admin.ApiVersions(ctx)).Each(func(broker kadm.BrokerApiVersions) {
		must(0, broker.Err)
		expect(strings.Contains(broker.VersionGuess(), "v"), broker.VersionGuess())
	})
}

// A page is offered when the broker answers these keys.
func offered(keys ...int16) {
	versions := must(admin.ApiVersions(ctx)).Sorted()[0]
	for _, key := range keys {
		_, known := versions.KeyMaxVersion(key)
		expect(known, kmsg.NameForKey(key)+" is not offered")
	}
}

func settings(kind kmsg.ConfigResourceType, name string) []kmsg.DescribeConfigsResponseResourceConfig {
	resource := kmsg.NewDescribeConfigsRequestResource()
	resource.ResourceType, resource.ResourceName = kind, name
	request := kmsg.NewDescribeConfigsRequest()
	request.Resources = append(request.Resources, resource)
	request.IncludeSynonyms, request.IncludeDocumentation = true, true
	found := must(request.RequestWith(ctx, client)).Resources[0]
	must(0, kerr.ErrorForCode(found.ErrorCode))
	for _, setting := range found.Configs {
		// As in Kafka, a default that has no broker-level setting behind it has no synonyms.
		hasSynonyms := setting.Source == kmsg.ConfigSourceDefaultConfig || len(setting.ConfigSynonyms) > 0
		expect(setting.Documentation != nil && setting.ConfigType != 0 && hasSynonyms, setting)
	}
	return found.Configs
}

func brokers() {
	offered(32, 35)
	for _, broker := range must(admin.ListBrokers(ctx)) {
		found := settings(kmsg.ConfigResourceTypeBroker, strconv.Itoa(int(broker.NodeID)))
		expect(len(found) > 50, len(found))
	}
	for _, dir := range must(admin.DescribeAllLogDirs(ctx, nil)).Sorted() {
		must(0, dir.Err)
		expect(dir.TotalBytes > dir.UsableBytes && dir.UsableBytes > 0, dir)
	}
}

func topics() {
	retention := "86400000"
	created := must(admin.CreateTopic(ctx, 2, -1, map[string]*string{"retention.ms": &retention}, topic))
	must(0, created.Err)
	must(0, must(admin.CreatePartitions(ctx, 1, topic)).Error())
	for len(must(admin.Metadata(ctx, topic)).Topics[topic].Partitions) < 3 {
	}
	for _, setting := range settings(kmsg.ConfigResourceTypeTopic, topic) {
		ours := setting.Name == "retention.ms"
		expect(ours == (setting.Source == kmsg.ConfigSourceDynamicTopicConfig), setting.Name)
	}
	change := []kadm.AlterConfig{{Op: kadm.DeleteConfig, Name: "retention.ms"}}
	must(0, must(admin.AlterTopicConfigs(ctx, change, topic))[0].Err)
}

func messages() {
	offered(21)
	for number := range records {
		record := kgo.Record{Topic: topic, Value: []byte(strconv.Itoa(number))}
		must(0, client.ProduceSync(ctx, &record).FirstErr())
	}
	reader := must(kgo.NewClient(servers, kgo.ConsumerGroup(topic), kgo.ConsumeTopics(topic), kgo.DisableAutoCommit()))
	for left := records; left > 0; {
		fetches := reader.PollFetches(ctx)
		must(0, fetches.Err())
		left -= fetches.NumRecords()
	}
	must(0, reader.CommitUncommittedOffsets(ctx))
	reader.Close()
	ends := must(admin.ListEndOffsets(ctx, topic))
	must(0, must(admin.DeleteRecords(ctx, ends.Offsets())).Error())
	count := int64(0)
	must(admin.ListStartOffsets(ctx, topic)).Each(func(start kadm.ListedOffset) { count += start.Offset })
	expect(count == records, count)
}

func groups() {
	offered(8, 15, 16, 42, 47)
	listed := must(admin.ListGroups(ctx))[topic]
	expect(listed.State == "Empty" && listed.GroupType == "classic", listed)
	described := must(admin.DescribeGroups(ctx, topic))[topic]
	must(0, described.Err)
	expect(described.State == "Empty" && described.ProtocolType == "consumer", described)
	many := admin.FetchManyOffsets(ctx, topic)
	must(0, many.Error())
	committed := many[topic].Fetched
	expect(len(committed.Offsets()[topic]) > 0, committed)
	rewound := kadm.Offsets{}
	rewound.AddOffset(topic, 0, 1, -1)
	must(0, must(admin.CommitOffsets(ctx, topic, rewound)).Error())
	first := kadm.TopicsSet{}
	first.Add(topic, 0)
	must(0, must(admin.DeleteOffsets(ctx, topic, first)).Error())
	must(0, must(admin.DeleteGroup(ctx, topic)).Err)
}

func reassignments() {
	offered(44, 45, 46)
	moves := kadm.AlterPartitionAssignmentsReq{}
	moves.Assign(topic, 0, []int32{2, 3})
	must(0, must(admin.AlterPartitionAssignments(ctx, moves)).Error())
	// The next broker that is asked may hear of the move a little later.
	for len(must(admin.Metadata(ctx, topic)).Topics[topic].Partitions[0].Replicas) != 2 {
		must(admin.ListPartitionReassignments(ctx, nil))
	}
}

func acls() {
	request := kmsg.NewDescribeACLsRequest()
	request.ResourceType, request.ResourcePatternType = kmsg.ACLResourceTypeAny, kmsg.ACLResourcePatternTypeAny
	request.Operation, request.PermissionType = kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny
	told := must(request.RequestWith(ctx, client))
	failure := kerr.ErrorForCode(told.ErrorCode)
	expect(errors.Is(failure, kerr.SecurityDisabled), failure)
}

func quotas() {
	offered(48)
	found := must(admin.DescribeClientQuotas(ctx, false, nil))
	expect(len(found) == 0, found)
}

// The page distinguishes soft-deleted entries by comparing two lists, and inherited settings by their error codes.
func schemas() {
	registry := must(sr.NewClient(sr.URLs(strings.Split(os.Getenv("REGISTRY_URLS"), ",")...)))
	withDeleted := sr.WithParams(ctx, sr.ShowDeleted)
	subject := topic + "-value"
	hasCode := func(err error, code int) {
		var response *sr.ResponseError
		expect(errors.As(err, &response) && response.ErrorCode == code, err)
	}
	mode, level := registry.Mode(ctx, "")[0], registry.Compatibility(ctx, "")[0]
	expect(mode.Err == nil && mode.Mode == sr.ModeReadWrite, mode)
	expect(level.Err == nil && level.Level == sr.CompatBackward, level)
	types := must(registry.SupportedTypes(ctx))
	expect(len(types) == 3, types)

	for _, text := range []string{`"int"`, `"long"`} {
		schema := sr.Schema{Schema: text, Type: sr.TypeAvro}
		verdict := must(registry.CheckCompatibility(ctx, subject, -1, schema))
		expect(verdict.Is, verdict)
		must(registry.CreateSchema(ctx, subject, schema))
	}
	hasCode(registry.Compatibility(ctx, subject)[0].Err, 40408)
	hasCode(registry.Mode(ctx, subject)[0].Err, 40409)
	must(0, registry.SetCompatibility(ctx, sr.SetCompatibility{Level: sr.CompatFull}, subject)[0].Err)
	level = registry.Compatibility(ctx, subject)[0]
	expect(level.Level == sr.CompatFull, level)
	must(0, registry.ResetCompatibility(ctx, subject)[0].Err)
	referrers := must(registry.SchemaReferences(ctx, subject, 1))
	expect(len(referrers) == 0, referrers)

	must(0, registry.DeleteSchema(ctx, subject, 1, sr.SoftDelete))
	live, all := must(registry.SubjectVersions(ctx, subject)), must(registry.Schemas(withDeleted, subject))
	expect(slices.Equal(live, []int{2}), live)
	expect(len(all) == 2 && all[0].Schema.Schema == `"int"`, all)

	must(registry.DeleteSubject(ctx, subject, sr.SoftDelete))
	_, err := registry.SubjectVersions(ctx, subject)
	hasCode(err, 40401)
	expect(!slices.Contains(must(registry.Subjects(ctx)), subject), "a deleted subject is listed")
	expect(slices.Contains(must(registry.Subjects(withDeleted)), subject), "a soft-deleted subject is missing")
	must(registry.DeleteSubject(ctx, subject, sr.HardDelete))
	expect(!slices.Contains(must(registry.Subjects(withDeleted)), subject), "a permanently deleted subject is listed")
}

func main() {
	open("Overview", overview)
	open("Brokers", brokers)
	open("Topics", topics)
	open("Messages", messages)
	open("Consumer groups", groups)
	open("Reassignments", reassignments)
	open("ACLs", acls)
	open("Quotas", quotas)
	open("Schemas", schemas)
}
