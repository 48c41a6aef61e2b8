// SPDX-License-Identifier: Apache-2.0
// Compares what today's validators accept with the previous release, which can take over until an upgrade is finalized. A key or value
// that only today's accept needs a row in FEATURES, and then one in ADDED_KEYS or an exception here.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { pathToFileURL } from 'node:url'
import * as z from 'zod'
import { ADDED_KEYS } from '#base/config/added-keys'
import type { Kind } from '#base/config/key'
import * as config from '#base/config/schema'
import * as schemas from '#contract/resource/schemas'
import * as schemaIdentity from '../../../src/broker/schema/schema-identity.ts'
import * as connectors from '../../../src/connector/definition/definition.ts'
import * as kafka from '../../../src/protocol/kafka/topic/setting/topic-settings.ts'
import { PREVIOUS_RELEASE } from './commits.ts'
import { buildReleased } from './program.ts'

/** Spellings that a parser might learn. The choices and bounds of each key are added from its description. */
const SPELLINGS: readonly unknown[] = [
  ...[-1, 0, 1, 1.5, true, '', '1', '0,1', '[0, 1]', '[]', [], [0, 1], 'never', 'auto', '1w', '1y', '1.5h', '1h30m', '1kB', '1PiB', '50%'],
  ...['10Gi', '1.3KiB', 'unlimited'],
  ...['db', 'db:5432', '*.example', '[fd00::1]', '[fd00::1]:80', '10.0.0.0/8', '10.0.0.0/8:80', 'a b', 'a/#', '$a', 'ä', 'https://a/b'],
]

const samplesOf = ({ expected }: Kind<unknown>): readonly unknown[] =>
  [...SPELLINGS, ...(expected.match(/[\w.-]+/g) ?? [])].flatMap((sample) => [sample, [sample]])

const kindsOf = ({ SCHEMA, keysOf, tablesOf }: typeof config): ReadonlyMap<string, Kind<unknown>> =>
  new Map<string, Kind<unknown>>([
    ...keysOf(SCHEMA).map(({ path, key }) => [path, key] as const),
    ...tablesOf(SCHEMA).flatMap(({ path, tables }) =>
      Object.entries(tables.columns).map(([name, column]) => [`${path}[].${name}`, column] as const),
    ),
  ])

/** The types, choices and bounds of each setting of a connector type. */
function constraintsOf({ schemaOf }: typeof connectors, type: string): Readonly<Record<string, unknown>> {
  const { properties } = z.toJSONSchema(schemaOf({ type }) ?? z.object({}), { io: 'input', unrepresentable: 'any' })
  const isAnnotation = (key: string, value: unknown): boolean => ['description', 'examples', 'default'].includes(key) && value !== undefined
  return JSON.parse(JSON.stringify(properties, (key, value) => (isAnnotation(key, value) ? undefined : value)))
}

const released = <Module>(path: string): Promise<Module> =>
  import(new URL(`../src/${path}.js`, pathToFileURL(buildReleased(PREVIOUS_RELEASE, { withModules: true }).executable)).href)

it('the previous release accepts every configuration key and value', async () => {
  const known = kindsOf(await released<typeof config>('base/config/schema'))
  const kinds = [...kindsOf(config)].filter(([path]) => !(path in ADDED_KEYS))
  const rejected = kinds.flatMap(([path, kind]) =>
    samplesOf(kind)
      .filter((sample) => kind.parse(sample) !== undefined && known.get(path)?.parse(sample) === undefined)
      .map((sample) => `${path} = ${JSON.stringify(sample)}`)
      .filter((value) => !(value in ADDED_KEYS)),
  )
  assert.deepEqual([rejected, kinds.map(([path]) => path).filter((path) => !known.has(path))], [[], []])
})

// A kafka-mirror is refused until the upgrade is finalized.
it('the previous release accepts every type and setting of connectors', async () => {
  const known = await released<typeof connectors>('connector/definition/definition')
  for (const type of connectors.TYPES.split(', ').filter((type) => type !== 'kafka-mirror'))
    assert.deepEqual({ [type]: constraintsOf(connectors, type) }, { [type]: constraintsOf(known, type) })
})

it('the previous release accepts every Kafka topic config that no feature holds back', async () => {
  const known = await released<typeof kafka>('protocol/kafka/topic/setting/topic-settings')
  const ungated = [...kafka.TOPIC_SETTINGS.keys()].filter((name) => !kafka.CONFIG_FEATURES.has(name))
  assert.deepEqual(ungated, [...known.TOPIC_SETTINGS.keys()])
  assert.equal(kafka.SETTINGS_LENGTH_MAX, known.SETTINGS_LENGTH_MAX)
})

it('the previous release accepts every level, mode and size of schemas', async () => {
  const { COMPATIBILITIES, MODES } = await released<typeof schemas>('broker/schema/schema-setting')
  assert.deepEqual([schemas.COMPATIBILITIES, schemas.MODES], [COMPATIBILITIES, MODES])
  const { SCHEMA_BYTES_MAX } = await released<typeof schemaIdentity>('broker/schema/schema-identity')
  assert.equal(schemaIdentity.SCHEMA_BYTES_MAX, SCHEMA_BYTES_MAX)
})
