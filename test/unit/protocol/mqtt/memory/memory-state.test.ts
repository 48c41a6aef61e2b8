// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Subscription } from '#contract/record/session'
import type { MqttContext } from '../../../../../src/protocol/mqtt/context.ts'
import { HeldSessions } from '../../../../../src/protocol/mqtt/memory/held-sessions.ts'
import { decodeState, encodeState, type MemoryState } from '../../../../../src/protocol/mqtt/memory/memory-state.ts'
import { SessionReader } from '../../../../../src/protocol/mqtt/memory/session-reader.ts'
import { sessionStorageOf } from '../../../../../src/protocol/mqtt/memory/storage-rules.ts'
import { reportSessionHolds } from '../../../../../src/protocol/mqtt/session/retention-holds.ts'
import { configOf } from '../../../broker/client/scope-rig.ts'

const subscription = (filter: string, fields: Partial<Subscription> = {}): Subscription => ({
  filter,
  qos: 1,
  noLocal: false,
  retainAsPublished: false,
  identifier: 0,
  since: [{ log: 1, position: 5 }],
  ...fields,
})
const stateOf = (...subscriptions: readonly Subscription[]): MemoryState => ({
  subscriptions,
  cursors: [{ log: 1, next: 8, seen: 9, inFlight: [] }],
  unreleased: [],
  isPortable: false,
})

function holder() {
  const deregistered: string[] = []
  const each = async <T>(items: Iterable<T>, visit: (item: T) => unknown): Promise<void> => {
    for (const item of items) visit(item)
  }
  const held = new HeldSessions({ deregister: (filter) => void deregistered.push(filter) }, { each })
  const keep = (clientId: string, state = stateOf(subscription(clientId))): void => held.keep({ clientId, uid: 1, epoch: 1 }, state)
  return { held, keep, deregistered }
}

test('every field of a state survives its encoding', () => {
  const inFlight = [{ position: 2 ** 40, packetId: 3, order: 1, qos: 2, released: true, share: 7 }] as const
  const state: MemoryState = {
    subscriptions: [
      subscription('ü/"#', { noLocal: true, identifier: 9, exclusive: true, retainedAfter: '' }),
      subscription('b', { qos: 2, retainAsPublished: true, replay: true, since: [] }),
    ],
    cursors: [
      { log: 1, next: 8, seen: 9, inFlight },
      { log: 2, next: 0, seen: 0, inFlight: [], replays: [{ filter: 'b', next: 4 }] },
    ],
    unreleased: [{ packetId: 4, log: 6 }],
    isPortable: true,
  }
  assert.deepEqual(decodeState(encodeState(state)), state)
})

test('a removed session gives up exactly the registrations that it was handed', () => {
  const { held, keep, deregistered } = holder()
  keep('local', stateOf(subscription('a'), subscription('b', { qos: 0 }), subscription('$share/g/c'), subscription('d', { replay: true })))
  keep('foreign', { ...stateOf(subscription('e')), isPortable: true })
  for (const clientId of ['local', 'foreign']) held.remove(clientId)
  assert.deepEqual([deregistered, held.sizeBytes], [['a'], 0])
})

test('a session that exceeds the limit by itself displaces no other', () => {
  const { held, keep } = holder()
  keep('small')
  keep('large', stateOf(subscription('x'.repeat(5000))))
  assert.deepEqual(
    held.trim(4096, 'large').map(({ clientId }) => clientId),
    ['large'],
  )
})

test('retention holds include the connected and offline memory sessions of every holder, over many pages', async () => {
  const holders = [holder(), holder()]
  const expected = Array.from({ length: 2500 }, (_, at) => `client${at}`)
  for (const [at, clientId] of expected.entries()) holders[at % 2]?.keep(clientId)
  holders[1]?.held.attach({ clientId: 'connected', uid: 2, epoch: 2, state: () => stateOf(subscription('connected')) })
  type PageRequest = Parameters<HeldSessions['page']>
  const queries = {
    all: async (_: string, request: PageRequest) => ({
      answers: holders.map(({ held }, node) => ({ node, value: held.page(...request) })),
    }),
    at: async (node: number, _: string, request: PageRequest) => holders[node]?.held.page(...request),
  }
  const meta = { sessionsVersion: async () => '' }
  const sessionReader = new SessionReader(...([meta, queries, { self: 0 }] as unknown as ConstructorParameters<typeof SessionReader>))
  const clock = { monotonic: () => 0, endOfTurn: () => {} }
  const context = { meta, sessionReader, sessions: new Map(), clock, config: { storeQos0: false, offline: {} } } as unknown as MqttContext

  const holds: string[] = []
  await reportSessionHolds(context, {
    cached: async () => {},
    owe: () => assert.fail(),
    oweRecord: () => assert.fail(),
    owePartition: () => assert.fail(),
    behind: () => assert.fail('no session is behind'),
    inFlight: () => assert.fail('nothing is in flight'),
    offline: (filter, reached) => void holds.push(`${filter} ${reached.get(1)}`),
  })
  assert.deepEqual(holds.sort(), [...expected, 'connected'].map((filter) => `${filter} 8`).sort())
})

test('a table applies if all its conditions match', () => {
  const session = [
    { users: ['probes'], listeners: ['ws'], storage: 'memory' },
    { client_ids: ['a*', 'exact'], storage: 'memory' },
  ]
  const { mqtt } = configOf({ mqtt: { session } })
  const storageOf = (clientId: string, userName?: string, listener = 'tcp') => sessionStorageOf(mqtt, { clientId, userName, listener })
  assert.deepEqual([storageOf('x', 'probes', 'ws'), storageOf('a'), storageOf('abc'), storageOf('exact')], Array(4).fill('memory'))
  assert.deepEqual([storageOf('x', 'probes'), storageOf('x', undefined, 'ws'), storageOf('exactly')], Array(3).fill('disk'))
  assert.throws(() => configOf({ mqtt: { session: [{ listeners: ['wss2'], storage: 'memory' }] } }), /names of listeners/)
})
