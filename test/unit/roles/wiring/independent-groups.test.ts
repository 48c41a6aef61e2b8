// SPDX-License-Identifier: Apache-2.0
// Logs are created, written to and removed, and power is lost at every operation of the disk and of the store: what was acknowledged is there after the
// next start, what was removed is not, and nothing is left over.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import type { StorageType } from '#contract/client/engine-client'
import { SimDisk } from '../../../sim/port/disk.ts'
import type { Unsynced } from '../../../sim/port/disk-inode.ts'
import { SimRandom } from '../../../sim/world/random.ts'
import { settled } from '../../engine/engine-node.ts'
import { FakeCatalogue } from '../../engine/fake-log-groups.ts'
import { ModelKv } from '../../engine/model-kv.ts'
import { type Machine, PowerCut, PowerLossKv, Process, SEED, TURNS } from './engine-process.ts'

type Step =
  | { readonly kind: 'append'; readonly storage: StorageType; readonly topic: string; readonly payload: string }
  | { readonly kind: 'remove'; readonly storage: StorageType; readonly topic: string }
  | { readonly kind: 'pass' }

const append = (storage: StorageType, topic: string, payload: string): Step => ({ kind: 'append', storage, topic, payload })
const remove = (storage: StorageType, topic: string): Step => ({ kind: 'remove', storage, topic })
const PASS: Step = { kind: 'pass' }

const HISTORY: readonly Step[] = [
  append('segment', 'a', 'a1'),
  append('rocksdb', 'b', 'b1'),
  append('segment', 'a', 'a2'),
  PASS,
  append('rocksdb', 'b', 'b2'),
  append('memory', 'c', 'c1'),
  remove('segment', 'a'),
  append('segment', 'a', 'a3'),
  PASS,
  remove('rocksdb', 'b'),
  append('rocksdb', 'b', 'b3'),
  append('segment', 'd', 'd1'),
  remove('memory', 'c'),
  PASS,
  append('rocksdb', 'b', 'b4'),
]

/** A topic log's expected contents, without and with the operation in flight. A missing log equals an empty one. */
interface Expected {
  readonly done: readonly string[]
  readonly begun: readonly string[]
}

interface Played {
  readonly machine: Machine
  readonly expected: ReadonlyMap<string, Expected>
  readonly isComplete: boolean
}

/** Runs the history, and cuts the power after the given number of operations. */
async function play(operations: number): Promise<Played> {
  const power = new PowerCut(operations)
  const disk = new SimDisk({ delay: (operation) => (operation === 'read' || operation === 'list' ? undefined : power.enter()) })
  const kv = new PowerLossKv(new ModelKv(), power.enter)
  const machine = { disk, kv, catalogue: new FakeCatalogue() }
  const expected = new Map<string, Expected>()
  let isComplete = false
  const played = playHistory(new Process(machine), expected).then(
    () => {
      isComplete = true
    },
    (error: unknown) => {
      // Ignore how the process reacts once its operations hang.
      if (!power.isCut) throw error
    },
  )
  for (let turn = 0; turn < 100 * TURNS && !isComplete && !power.isCut; turn++) await settled()
  if (!power.isCut) await played
  return { machine, expected, isComplete }
}

async function playHistory(process: Process, expected: Map<string, Expected>): Promise<void> {
  await process.start()
  for (const step of HISTORY) {
    if (step.kind === 'pass') {
      await process.pass(60)
      continue
    }
    const { storage, topic } = step
    const place = `${storage} ${topic}`
    const done = expected.get(place)?.done ?? []
    const begun = step.kind === 'append' ? [...done, step.payload] : []
    expected.set(place, { done, begun })
    if (step.kind === 'append') assert.ok(await process.append(storage, topic, step.payload), `${step.payload} is acknowledged`)
    else assert.ok(await process.engine.defaultTenant.removeTopic(storage, topic))
    expected.set(place, { done: begun, begun })
  }
  await process.stop()
}

/** Restarts after a power loss, and verifies the recovered state. */
async function check({ machine, expected }: Played, unsynced: Unsynced): Promise<void> {
  const { kv, catalogue } = machine
  const disk = machine.disk.crash(new SimRandom(SEED), unsynced, {})
  const left = unsynced === 'none' ? kv.synced : kv.content
  const next = { disk, kv: new PowerLossKv(left, () => undefined), catalogue }
  const process = new Process(next)
  await process.start()
  for (const [place, { done, begun }] of expected) {
    const [storage, topic] = place.split(' ') as [StorageType, string]
    if (storage === 'memory') continue
    const content = await process.content(storage, topic)
    const isRight = [done, begun].some((one) => isDeepStrictEqual(one, content))
    assert.ok(isRight, `${place} holds ${JSON.stringify(content)}, neither ${JSON.stringify(done)} nor ${JSON.stringify(begun)}`)
  }
  const known = new Set(process.engine.defaultTenant.logs().map(({ id }) => id))
  for (const log of await process.traces()) assert.ok(known.has(log), `something is left of log ${log}`)
  for (const [storage, topic] of [
    ['segment', 'a'],
    ['rocksdb', 'b'],
    ['memory', 'c'],
  ] as const)
    assert.ok(await process.append(storage, topic, 'later'))
  await process.stop()
  assert.deepEqual(process.crashes, [])
}

describe('power loss while logs are created and removed', () => {
  it('T19, R50: at every operation of creations, appends and removals', async () => {
    let operations = 0
    for (; ; operations++) {
      const played = await play(operations)
      for (const unsynced of ['none', 'some'] as const) {
        try {
          await check(played, unsynced)
        } catch (error) {
          throw new Error(`after ${operations} operations, of what was not synced ${unsynced}`, { cause: error })
        }
      }
      if (played.isComplete) break
    }
    assert.ok(operations > 100, `${operations} operations`)
  })
})
