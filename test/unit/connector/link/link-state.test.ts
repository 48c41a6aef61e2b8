// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LOST_LOG } from '#contract/client/meta-client'
import { decodeBatch, type LinkMessage } from '../../../../src/connector/link/batch-codec.ts'
import { greetingOf, type LinkState, resumed, withRoutes } from '../../../../src/connector/link/link-state.ts'
import { NO_TOTALS, type Progress, rewindProgress } from '../../../../src/connector/run/progress-store.ts'
import { RouteSender } from '../../../../src/connector/run/route-sender.ts'
import { StoredRecord } from '../../../../src/connector/run/stored-record.ts'
import { HandClock } from '../../hand-clock.ts'

const at = (position: number) => [[4, position] as [number, number]]

/** A side that has sent up to 90, and has the other's messages up to 50. */
const sideOf = (peer: string): LinkState => ({
  ...{ sequence: 10, generation: 0, received: 0, contactMs: 0 },
  routes: [{ id: 1, filter: 'a/#', renaming: '#', start: at(5), places: at(90), needsRetained: false }],
  peer: { cluster: peer, generation: 0, sequence: 10, checkpoint: [[1, at(50)]] },
})

function meet(edge: LinkState, hub: LinkState, hubId = 'hub') {
  const [fromEdge, fromHub] = [greetingOf('edge', edge), greetingOf(hubId, hub)]
  return { edge: resumed(edge, fromEdge, fromHub), hub: resumed(hub, fromHub, fromEdge) }
}

const resumeOf = ({ routes: [route] }: LinkState) => [route?.places[0]?.[1], route?.needsRetained]

function recovered(progress: Partial<Progress>, end: number): Progress {
  const value = Buffer.from(JSON.stringify({ filters: [], places: [], totals: NO_TOTALS, ...progress }))
  return JSON.parse(rewindProgress({ key: Buffer.from('connector/c'), value }, (_, position) => Math.min(position, end)).toString())
}

test('a reconnect changes neither offsets nor origins', () => {
  const edge = sideOf('hub')
  const after = meet(edge, sideOf('edge')).edge
  assert.deepEqual([after.routes === edge.routes, after.generation, after.sequence], [true, 0, 11])
})

test('a restored peer gets all since its checkpoint, and a new one only the retained messages', () => {
  assert.deepEqual(resumeOf(meet(sideOf('hub'), sideOf('edge'), 'restored').edge), [50, false])
  assert.deepEqual(
    resumeOf(
      meet(
        sideOf('hub'),
        withRoutes(undefined, [], [], () => []),
        'new',
      ).edge,
    ),
    [90, true],
  )
})

test('a wiped side is still new to a peer that missed its first handshake, but not after a rollback or a restore', () => {
  const wiped = withRoutes(undefined, [], [], () => [])
  for (const id of ['new', 'hub']) {
    const { hub } = meet(sideOf('hub'), wiped, id)
    const second = meet(sideOf('hub'), hub, id)
    assert.deepEqual(resumeOf(second.edge), [90, true])
    const { edge } = meet(second.edge, second.hub, id)
    for (const laterId of [id, 'restored']) assert.deepEqual(resumeOf(meet(edge, hub, laterId).edge), [5, true])
  }
})

test('both sides agree on the generation of a rolled-back one, also if it never saved the handshake', () => {
  const old = { ...sideOf('hub'), sequence: 7 }
  const first = meet(old, sideOf('edge'))
  const second = meet(old, first.hub)
  for (const { edge, hub } of [first, second]) assert.deepEqual([edge.generation, hub.peer?.generation, edge.sequence], [10, 10, 11])
  assert.deepEqual(resumeOf(first.hub), [50, false])
})

test('a recovered side gets all that its peer still has', () => {
  const hub = recovered({ link: sideOf('edge') }, 70).link as LinkState
  assert.deepEqual(resumeOf(hub), [70, false])
  assert.deepEqual(resumeOf(meet(sideOf('hub'), hub, 'recovered').edge), [5, true])
})

test('a record keeps its origin through a restore or recovery', () => {
  const sourceOf = (cluster: string, inherited: string | undefined, generation: number | undefined) => {
    const frame = { cluster, generation, decode: () => ({}), inheritedPrefix: () => inherited }
    const origin = { log: 4, finishedUpTo: 0, start: () => {}, finish: () => {} }
    return new StoredRecord(frame, origin, 3, 't', Buffer.of(), Buffer.of(), { timeMs: 0, qos: 1, retain: false }).input?.source
  }
  const { generation } = recovered({ link: { ...sideOf('hub'), generation: 7 } }, 70).link as LinkState
  const sources = [sourceOf('old', undefined, 7), sourceOf('new', 'old', generation), sourceOf('new', undefined, generation)]
  assert.deepEqual(sources, ['old-4.7', 'old-4.7', 'new-4.7'])
})

test('the retained messages of lost logs are not marked as duplicates of each other', async () => {
  const stored = { log: LOST_LOG, position: 0, qos: 1, storedAtMs: 0, payload: Buffer.of(1), headers: Buffer.of() }
  const values = ['a/1', 'a/2'].map((topic) => ({ ...stored, topic }))
  const services = {
    ports: { clock: new HandClock(), random: { stream() {} }, sources: {} },
    store: { logs: () => [], describe: () => undefined },
    retained: { reader: async () => async () => ({ values, isLast: true }) },
    ...{ logger: { log() {} }, frame: { cluster: 'c' }, scopes: {}, counters: {}, bufferBytes: () => 1024 },
  }
  const route = { id: 1, filter: 'a/#', renaming: '#', start: [], places: [], needsRetained: true }
  const marks: unknown[] = []
  await new Promise<void>((progressed) => {
    const options = { name: 'l', routes: [], batchMs: 0, redact: String, session: () => undefined, progressed }
    const sender = new RouteSender(0, [route], options as never, services as never)
    sender.run.take = ({ input }) => void marks.push(input)
    sender.start()
  })
  assert.deepEqual(marks, [undefined, undefined])
})

test('a changed filter takes over the backlog of those that it overlaps', () => {
  const { routes } = withRoutes(sideOf('hub'), [{ filter: 'a/b' }, { filter: 'c' }], at(200), ({ places }) => places)
  assert.deepEqual(
    routes.map(({ id, places }) => [id, places]),
    [
      [11, at(90)],
      [12, at(200)],
    ],
  )
})

test('a jump of the time expires no backlog during the hold', async () => {
  const clock = Object.assign(new HandClock(1e9), { expiry: { expiryTime: () => 1_000, hold: () => undefined } })
  const services = {
    ports: { clock, random: { stream() {} }, sources: {}, compression: { deflateRaw: (content: Buffer) => content } },
    store: { logs: () => [], describe: () => undefined },
    ...{ logger: { log() {} }, frame: { cluster: 'c' }, scopes: {}, counters: {}, bufferBytes: () => 1024 },
  }
  const lifetimes: number[] = []
  const transfer = async (_route: number, _priority: number, { head }: { head: Buffer }) => {
    for (const message of decodeBatch(head.subarray(4))) lifetimes.push((message as LinkMessage).lifetimeMs)
    return {}
  }
  const session = () => ({ connection: { transfer }, peer: 'hub' })
  const options = { name: 'l', routes: [{ filter: 'a/#' }], batchMs: 0, redact: String, session, progressed() {} }
  const route = { id: 1, filter: 'a/#', renaming: '#', start: [], places: [], needsRetained: false }
  const record = { topic: 'a/1', payload: Buffer.of(1), properties: {}, qos: 1, retain: false, timeMs: 0, origin: { log: 1 } }
  const records = [500, 61_000, 1e9 + 5_000].map((expiryMs) => ({ ...record, expiryMs }))
  await new RouteSender(0, [route], options as never, services as never).write(records as never)
  assert.deepEqual(lifetimes, [60_000, 5_000])
})

test('routes of one priority are read from the earliest offset, and each keeps its own', () => {
  const services = {
    ports: { clock: new HandClock(), random: { stream() {} }, sources: {} },
    store: { describe: (log: number) => ({ topic: log === 9 ? 'b/own' : undefined }) },
    ...{ logger: { log() {} }, frame: { cluster: 'c' }, scopes: {}, counters: {} },
  }
  const common = { renaming: '#', start: [], needsRetained: false, passed: undefined }
  const routes = [
    { ...common, id: 1, filter: 'a/#', places: [[2, 10]] },
    {
      ...common,
      id: 2,
      filter: 'b/#',
      places: [
        [2, 70],
        [9, 5],
      ],
    },
  ] as const
  const sender = new RouteSender(0, routes, { name: 'l', routes: [], redact: String } as never, services as never)
  assert.deepEqual(Object.fromEntries(sender.run.offsets()), { 2: 10, 9: 5 })
  assert.deepEqual(sender.states, routes)
})
