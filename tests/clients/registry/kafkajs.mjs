// @kafkajs/confluent-schema-registry. Called as `check` says.

import assert from 'node:assert/strict'
import { createRequire } from 'node:module'

// The client is installed in the cache, which NODE_PATH names.
const { SchemaRegistry, SchemaType } = createRequire(import.meta.url)('@kafkajs/confluent-schema-registry')

const topic = process.argv[4]
// The two clients have separate caches, and use different brokers.
const [writer, reader] = process.env.REGISTRY_URLS.split(',').map(host => new SchemaRegistry({ host }))

const record = (name, ...fields) => JSON.stringify({ type: 'record', name, namespace: 'port', fields })
const berth = { name: 'berth', type: 'int' }

async function roundTrip(subject, schema, value) {
  const { id } = await writer.register(schema, { subject })
  const decoded = await reader.decode(await writer.encode(id, value))
  assert.equal(JSON.stringify(decoded), JSON.stringify(value))
  assert.equal(await reader.getLatestSchemaId(subject), id)
  assert.equal(await reader.getRegistryId(subject, 1), id)
  return id
}

async function main() {
  for (const [type, schema] of [
    [SchemaType.AVRO, record('Arrival', berth)],
    [SchemaType.PROTOBUF, 'syntax = "proto3"; package port; message Arrival { int32 berth = 1; }'],
    [SchemaType.JSON, '{"type": "object", "properties": {"berth": {"type": "integer"}}}'],
  ]) {
    const subject = `${topic}-${type}`
    const id = await roundTrip(subject, { type, schema }, { berth: 7 })
    assert.equal(await reader.getRegistryIdBySchema(subject, { type, schema }), id)
  }

  const subject = `${topic}-${SchemaType.AVRO}`
  const references = [{ name: 'port.Arrival', subject, version: 1 }]
  const voyage = record('Voyage', { name: 'arrival', type: 'port.Arrival' })
  await roundTrip(`${topic}-voyage`, { type: SchemaType.AVRO, schema: voyage, references }, { arrival: { berth: 7 } })

  const incompatible = record('Arrival', berth, { name: 'pilot', type: 'string' })
  await assert.rejects(reader.register({ type: SchemaType.AVRO, schema: incompatible }, { subject }), {
    status: 409,
    message: /pilot/,
  })
}

main().catch(error => {
  console.error(String(error).replace(/\s+/g, ' '))
  process.exit(1)
})
