// SPDX-License-Identifier: Apache-2.0
// Large JSON payloads through the expressions and the encoding of a connector.
import { RawClient } from '../../../cluster/raw-client.ts'
import { MIB, type Scenario } from '../scenario.ts'

const list = (item: string, count: number) => (): string => `{"t":21.0,"list":[${`${item},`.repeat(count)}${item}]}`
const keys = (): string => `{"t":21.0,${Array.from({ length: 40_000 }, (_, at) => `"k${at}":1`).join()}}`

const CASES: readonly (readonly [name: string, payload: () => string, expression: string, fieldCount?: number, messageCount?: number])[] = [
  ['a string of 15 MiB', () => `{"t":21.0,"image":"${'a'.repeat(15 * MIB)}"}`, 'payload.t'],
  ['15 MiB of empty objects', list('{}', 5 * MIB), 'payload.t'],
  ['590,000 integers', list('1', 590_000), 'payload.t'],
  ['195,000 exact numbers', list('1.0', 195_000), 'payload.t'],
  ['40,000 keys', keys, 'payload.t'],
  ['a quadratic expression', list('1', 50_000), 'payload.list.map(x, payload.list)'],
  ['arithmetic on each element', list('1', 200_000), 'payload.list.map(x, x * 2 + 1)'],
  ['an error for each element', list('1', 50_000), 'payload.list.exists(x, x.a > 1)'],
  ['15 MiB of dense JSON forwarded whole', list('{}', 5 * MIB), 'topic'],
  ['a set of 2,000 expressions', list('1', 1), 'payload.t * 1.8 + 32', 2000],
  ['a page of costly records', list('1', 1000), 'payload.list.map(x, payload.list)', 1, 100],
]

export const SCENARIOS: readonly Scenario[] = CASES.map(([name, payload, expression, fieldCount = 1, messageCount = 1], at) => {
  const topic = `values${at}`
  return {
    name: `connector: ${name}`,
    async run({ api, server }) {
      const set = Object.fromEntries(Array.from({ length: fieldCount }, (_, field) => [`value${field}`, expression]))
      await api.set(topic, { type: 'file', file: `${topic}.jsonl`, filter: topic, set })
      await api.until(topic, ({ state }) => state === 'running')
      const { client } = await RawClient.connect(server.port, topic)
      for (let messageId = 1; messageId <= messageCount; messageId++)
        client.send({ cmd: 'publish', topic, payload: payload(), qos: 1, messageId, dup: false, retain: false })
      for (let count = 0; count < messageCount; count++) await client.next('puback')
      client.destroy()
      const { written } = await api.until(topic, (now) => now.written + now.deadLetters >= messageCount)
      await api.remove(topic)
      return written > 0 ? 'sent' : 'dead letter'
    },
  }
})
