// Uses the schema registry through franz-go's package sr. Called as `check` says.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/sr"
)

var (
	ctx  = context.Background()
	urls = strings.Split(os.Getenv("REGISTRY_URLS"), ",")
	// The two clients use different brokers.
	writer = must(sr.NewClient(sr.URLs(urls[0])))
	reader = must(sr.NewClient(sr.URLs(urls[1])))
	prefix = os.Args[3]
)

func must[T any](value T, err error) T {
	if err != nil {
		fail(err)
	}
	return value
}

func expect(holds bool, found any) {
	if !holds {
		fail(found)
	}
}

// The runner shows only the last lines of the output, so a stack trace would hide the cause.
func fail(found any) {
	_, _, first, _ := runtime.Caller(2)
	_, _, second, _ := runtime.Caller(3)
	fmt.Fprintf(os.Stderr, "line %d, called from line %d: unexpected: %+v\n", first, second, found)
	os.Exit(1)
}

func expectCode(err error, code int) {
	var response *sr.ResponseError
	expect(errors.As(err, &response) && response.ErrorCode == code, err)
}

func record(name string, fields ...string) sr.Schema {
	return sr.Schema{Schema: fmt.Sprintf(`{"type":"record","name":%q,"fields":[%s]}`, name, strings.Join(fields, ","))}
}

func formats() {
	for kind, text := range map[sr.SchemaType]string{
		sr.TypeAvro:     record("Ping").Schema,
		sr.TypeProtobuf: `syntax = "proto3"; message Ping { int32 count = 1; }`,
		sr.TypeJSON:     `{"title": "Ping", "type": "object"}`,
	} {
		subject, schema := prefix+"-"+kind.String(), sr.Schema{Schema: text, Type: kind}
		created := must(writer.CreateSchema(ctx, subject, schema))
		byID := must(reader.SchemaByID(ctx, created.ID))
		expect(byID.Type == kind && byID.Schema == created.Schema.Schema, byID)
		expect(must(reader.SchemaTextByID(ctx, created.ID)) == byID.Schema, kind)
		expect(must(reader.SchemaByGUID(ctx, created.GUID)).Schema.Schema == byID.Schema, created)
		expect(must(reader.LookupSchema(ctx, subject, schema)).ID == created.ID, kind)
		// The stored text is the same schema as the submitted one.
		expect(must(reader.CreateSchema(ctx, subject, byID)).Version == 1, kind)
		expect(slices.Equal(must(reader.SubjectsByID(ctx, created.ID)), []string{subject}), kind)
	}
}

func compatibility() {
	subject, id, note := prefix+"-evolving", `{"name":"id","type":"long"}`, `{"name":"note","type":"string"}`
	must(writer.CreateSchema(ctx, subject, record("Event", id)))
	verdict := must(reader.CheckCompatibility(sr.WithParams(ctx, sr.Verbose), subject, -1, record("Event", id, note)))
	expect(!verdict.Is && strings.Contains(strings.Join(verdict.Messages, " "), "note"), verdict)
	_, err := reader.CreateSchema(ctx, subject, record("Event", id, note))
	expectCode(err, 409)
	must(0, writer.SetCompatibility(ctx, sr.SetCompatibility{Level: sr.CompatForward}, subject)[0].Err)
	second := must(reader.CreateSchema(ctx, subject, record("Event", id, note)))
	expect(second.Version == 2, second)

	must(0, writer.SetMode(ctx, sr.ModeReadOnly, subject)[0].Err)
	_, err = reader.DeleteSubject(ctx, subject, sr.SoftDelete)
	expectCode(err, 42205)
	must(0, writer.ResetMode(ctx, subject)[0].Err)
	deleted := must(reader.DeleteSubject(ctx, subject, sr.SoftDelete))
	expect(slices.Equal(deleted, []int{1, 2}), deleted)
}

func references() {
	part := must(writer.CreateSchema(ctx, prefix+"-part", record("Part")))
	schema := record("Machine", `{"name":"part","type":"Part"}`)
	schema.References = []sr.SchemaReference{{Name: "Part", Subject: part.Subject, Version: part.Version}}
	machine := must(reader.CreateSchema(ctx, prefix+"-machine", schema))
	referrers := must(writer.SchemaReferences(ctx, part.Subject, part.Version))
	expect(len(referrers) == 1 && referrers[0].ID == machine.ID, referrers)
	expectCode(writer.DeleteSchema(ctx, part.Subject, part.Version, sr.SoftDelete), 42206)
}

func importing() {
	const id, version = 5000, 7
	subject := prefix + "-imported"
	must(0, writer.SetMode(ctx, sr.ModeImport, subject)[0].Err)
	must(writer.CreateSchemaWithIDAndVersion(ctx, subject, record("Imported"), id, version))
	latest := must(reader.SchemaByVersion(ctx, subject, -1))
	expect(latest.ID == id && latest.Version == version, latest)
}

func main() {
	formats()
	compatibility()
	references()
	importing()
}
