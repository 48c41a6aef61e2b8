// SPDX-License-Identifier: Apache-2.0
// Large JSON payloads through the expressions and the encoding of a connector.
import { RawClient } from '../../../cluster/raw-client.ts'
import { MIB, type Scenario } from '../scenario.ts'

const list = (item: string, count: number) => (): string => `{"t":21.0,"list":[${`${item},`.repeat(count)}${item}]}`
const keys = (): string => `{"t":21.0,${Array.from({ length: 40_000 }, (_, at) => `"k${at}":1`).join()}}`

const CASES: readonly (readonly [name: string, payload: () => string, expression: string])[] = [
  ['a string of 15 MiB', () => `{"t":21.0,"image":"${'a'.repeat(15 * MIB)}"}`, 'payload.t'],
  ['15 MiB of empty objects', list('{}', 5 * MIB), 'payload.t'],
  ['590,000 integers', list('1', 590_000), 'payload.t'],
  ['195,000 exact numbers', list('1.0', 195_000), 'payload.t'],
  ['40,000 keys', keys, 'payload.t'],
  ['a quadratic expression', list('1', 50_000), 'payload.list.map(x, payload.list)'],
  ['arithmetic on each element', list('1', 200_000), 'payload.list.map(x, x * 2 + 1)'],
  ['an error for each element', list('1', 50_000), 'payload.list.exists(x, x.a > 1)'],
]

export const SCENARIOS: readonly Scenario[] = CASES.map(([name, payload, expression], at) => {
  const topic = `values${at}`
  return {
    name: `connector: ${name}`,
    async prepare({ api }) {
      await api.set(topic, { type: 'file', file: `${topic}.jsonl`, filter: topic, set: { value: expression } })
      await api.until(topic, ({ state }) => state === 'running')
    },
    async run({ api, server }) {
      const { client } = await RawClient.connect(server.port, topic)
      client.send({ cmd: 'publish', topic, payload: payload(), qos: 1, messageId: 1, dup: false, retain: false })
      await client.next('puback')
      client.destroy()
      const { written } = await api.until(topic, (now) => now.written + now.deadLetters > 0)
      await api.remove(topic)
      return written > 0 ? 'sent' : 'dead letter'
    },
  }
})
