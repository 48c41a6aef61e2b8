// SPDX-License-Identifier: Apache-2.0
// Generates messages with every attribute, and compares what a route delivers with its row in the manual's table, which is the only
// declaration of what each route carries. TEST_SEED=N generates other messages.
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { inspect, isDeepStrictEqual } from 'node:util'
import { SimRandom } from '../../../sim/world/random.ts'
import { DEVICE_PAYLOADS, type DevicePayload } from './payloads.ts'

export type Header = readonly [name: string, value: string]

export interface Attributes {
  readonly key: string
  readonly timeMs: number
  readonly headers: readonly Header[]
  readonly contentType: string | undefined
  readonly reply: { readonly topic: string | undefined; readonly data: Buffer | undefined }
  readonly qos: number
  readonly retain: boolean
  readonly lifetimeMs: number | undefined
}

export interface Message extends Attributes {
  readonly payload: DevicePayload
}

/** A reader gives all the attributes that it can find. */
export type Arrived = Partial<Attributes> & { readonly payload: unknown }

/** In the order of the table's columns, which end with that of the order. */
const ATTRIBUTES = ['key', 'timeMs', 'headers', 'contentType', 'reply', 'qos', 'retain', 'lifetimeMs'] as const
const PAGE = new URL('../../../../../docs/data/message-attributes.md', import.meta.url)
const SEED = Number(process.env['TEST_SEED'] ?? 1)
const HOUR_MS = 3_600_000
const GENERATED_PAYLOADS = 16
/** What ends a field, a row or a string in some format. */
const SIGNS = [...',; =."\'`$%&<>{}|é温🌡\u2028', '${id}', '--', 'NULL']
const CONTROLS = ['\n', '\r\n', '\t', '\\', '\\n', '\\,']
/** Objects reorder names that are integers. */
const HEADER_NAMES = ['unit', 'unit', '7', '2', 'a b', 'größe']
export const CONTENT_TYPES = ['application/x-reading', 'application/vnd.pump+cbor;v=2']

/** Four topics below `prefix`, each with one QoS, since MQTT orders only the messages of the same one. Times begin an hour ago. */
export function generateMessages(prefix: string, round = 0): readonly Message[] {
  const random = new SimRandom(SEED, `messages ${round}`)
  const textOf = (from: SimRandom, signs: readonly string[]): string => `x${Array.from({ length: 4 }, () => from.pick(signs)).join('')}`
  const names = new SimRandom(SEED, 'topics')
  const keys = [0, 1, 2, 3].map((at) => `${prefix}/${at}/${textOf(names, SIGNS)}`)
  const maybe = <T>(value: T): T | undefined => (random.chance(0.6) ? value : undefined)
  const generated = Array.from({ length: GENERATED_PAYLOADS }, (_, at): DevicePayload => {
    if (at % 2 === 0) return { name: 'text', kind: 'text', bytes: Buffer.from(textOf(random, [...SIGNS, ...CONTROLS, ...CONTROLS])) }
    return { name: 'bytes', kind: 'binary', bytes: Buffer.concat([Buffer.of(0xff), random.bytes(random.range(1, 300))]) }
  })
  const startMs = Date.now() - HOUR_MS + round * 60_000
  return [...DEVICE_PAYLOADS, ...generated].map((payload, at) => {
    const topic = at < keys.length ? at : random.pick([0, 1, 2, 3])
    const headerCount = random.pick([0, 1, 3, 6])
    return {
      payload,
      key: keys[topic] as string,
      timeMs: startMs + at * 333,
      headers: Array.from({ length: headerCount }, () => [random.pick(HEADER_NAMES), random.chance(0.2) ? '' : textOf(random, SIGNS)]),
      contentType: maybe(random.pick(CONTENT_TYPES)),
      reply: {
        topic: maybe(`replies/${textOf(random, SIGNS)}`),
        data: maybe(random.chance(0.5) ? Buffer.from(`request ${at}`) : Buffer.of(0xff, 0, at)),
      },
      qos: topic % 3,
      retain: random.chance(0.4),
      lifetimeMs: maybe(random.pick([2, 5, 48]) * HOUR_MS),
    }
  })
}

/** The cells after the first, of the one row whose title matches. */
function rowOf(route: RegExp): readonly string[] {
  const rows = readFileSync(PAGE, 'utf8')
    .split('\n')
    .map((line) => line.split('|').map((cell) => cell.trim()))
    .filter(([, title = '']) => route.test(title))
  assert.equal(rows.length, 1, `the manual has one row for ${route}`)
  return (rows[0] as string[]).slice(2)
}

const isCarried = (cell: string | undefined): boolean => cell?.startsWith('–') === false

export const carriesExpiry = (route: RegExp): boolean => isCarried(rowOf(route)[ATTRIBUTES.indexOf('lifetimeMs')])

/** The names that the generator uses, which leaves out what a route adds. */
export const ownHeaders = (headers: Iterable<readonly [string, unknown]>): readonly Header[] =>
  [...headers].flatMap(([name, values]) =>
    HEADER_NAMES.includes(name) ? [values].flat().map((value): Header => [name, String(value)]) : [],
  )

/** A value at the precision that the cell promises. */
function comparable(message: Arrived, name: keyof Attributes, cell: string): unknown {
  const { timeMs = 0, lifetimeMs, headers = [] } = message
  if (name === 'timeMs' && cell === 'In seconds') return Math.floor(timeMs / 1000)
  if (name === 'headers' && cell === 'By name') return headers.toSorted(([a], [b]) => a.localeCompare(b))
  return name === 'lifetimeMs' && lifetimeMs !== undefined ? Math.round((lifetimeMs / HOUR_MS) * 4) : message[name]
}

/** `sent` has the payloads as the reader returns them. */
export function assertCarried(route: RegExp, sent: readonly Arrived[], arrived: readonly Arrived[]): void {
  const cells = rowOf(route)
  const declared = ATTRIBUTES.filter((_, at) => isCarried(cells[at]))
  const describe = (messages: readonly Arrived[], names: readonly (keyof Attributes)[]): readonly string[] => {
    const byKey = declared.includes('key') ? messages.toSorted((a, b) => String(a.key).localeCompare(String(b.key))) : messages
    const texts = byKey.map((message) => {
      const values = names.map((name) => [name, comparable(message, name, cells[ATTRIBUTES.indexOf(name)] as string)])
      const options = { depth: null, sorted: true, breakLength: Number.POSITIVE_INFINITY, compact: true }
      const payload = Buffer.isBuffer(message.payload) ? { hex: message.payload.toString('hex') } : message.payload
      return inspect({ payload, ...Object.fromEntries(values) }, options)
    })
    return isCarried(cells[ATTRIBUTES.length]) ? texts : texts.sort()
  }
  assert.deepEqual(describe(arrived, declared), describe(sent, declared))
  for (const name of ATTRIBUTES.filter((one) => !declared.includes(one)))
    assert.ok(!isDeepStrictEqual(describe(arrived, [name]), describe(sent, [name])), `${name} arrives, but the manual denies that`)
}
