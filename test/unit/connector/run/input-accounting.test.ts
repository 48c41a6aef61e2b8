// SPDX-License-Identifier: Apache-2.0
// A sink's run against a model, over generated inputs, rules and restarts.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import fc from 'fast-check'
import type { MessageProperties } from '#contract/client/message-client'
import { RecordBatchBuilder } from '#contract/record/batch-builder'
import { readDefinition, type SinkDefinition } from '../../../../src/connector/definition/definition.ts'
import { type InputCounts, sumInputs } from '../../../../src/connector/run/input-counts.ts'
import { type RunServices, SinkRun } from '../../../../src/connector/run/sink-run.ts'
import type { Sink } from '../../../../src/connector/sink/sink.ts'
import { HandClock } from '../../hand-clock.ts'

const SECRETS = { disk: { open: () => Promise.reject(new Error('no rule has a file')) }, environment: {}, allowedHosts: undefined }
const NOTHING = Buffer.alloc(0)
const READINGS = { match: '{"t":41}', low: '{"t":2}', absent: '{}', null: '{"t":null}', error: '{"t":"hot"}', refused: '{"t":99}' }

type Reading = keyof typeof READINGS
/** Null stands for a payload that is not JSON. */
type Input = readonly Reading[] | null

interface Rule {
  readonly isTyped: boolean
  readonly hasEach: boolean
}

function model(input: Input, position: number, { isTyped, hasEach }: Rule) {
  const id = `c-0-${position}`
  if (input === null) return { written: [], dead: isTyped || hasEach ? [id] : [], whereErrors: hasEach ? 0 : 1 }
  const readings = hasEach ? input : input.slice(0, 1)
  const idsOf = (kind: Reading) => readings.flatMap((reading, at) => (reading !== kind ? [] : hasEach ? `${id}.${at}` : id))
  if (readings.includes('error')) return { written: [], dead: [id], whereErrors: 1 }
  return { written: idsOf('match'), dead: idsOf('refused'), whereErrors: 0 }
}

function storeOf(inputs: readonly Input[]) {
  const batches = inputs.map((input, position) => {
    const payload = Buffer.from(input === null ? 'offline' : `[${input.map((reading) => READINGS[reading])}]`)
    const builder = new RecordBatchBuilder()
    builder.append(builder.topic(`in/${position % 5}`), 1, 0, 0, -1, NOTHING, payload, 0, payload.length)
    const batch = builder.build()
    batch.stamp(position, 0, 0)
    return batch
  })
  const log = { id: 0, storage: 'segment' }
  return {
    logs: () => [log],
    describe: () => log,
    logOf: () => 1,
    extent: () => ({ first: 0, end: batches.length }),
    read: async ({ from }: { from: number }) => ({
      batches: batches.slice(from, from + 7),
      from,
      next: Math.min(from + 7, batches.length),
    }),
    append: (_log: number, _batch: unknown, done: (outcome: object) => void) => done({ kind: 'appended' }),
  }
}

async function setUp(inputs: readonly Input[], { isTyped, hasEach }: Rule) {
  const [clock, written, dead] = [new HandClock(), new Set<string>(), new Set<string | undefined>()]
  const expressions = hasEach ? { each: 'payload.filter(x, true)', where: 'item.t > 30' } : { where: 'payload[0].t > 30' }
  const table = { type: 'file', file: 'a', filter: 'in/+', batch_records: 2, batch_time: '1ms', ...expressions }
  const parsed = (await readDefinition('rule', { ...table, ...(isTyped && { payload_type: 'json' }) }, SECRETS)) as SinkDefinition
  const write: Sink['write'] = async (records) => {
    await setImmediate()
    const refused = records.flatMap(({ payload }, index) => (/^\[?\{"t":99/.test(String(payload)) ? { index, reason: 'too hot' } : []))
    for (const [at, { id }] of records.entries()) if (!refused.some(({ index }) => index === at)) written.add(id)
    return { kind: 'done', refused }
  }
  const encode = ({ userProperties }: MessageProperties): Buffer => {
    dead.add(new Map(userProperties).get('dlq-id'))
    return NOTHING
  }
  const counter = { add() {} }
  const services = {
    ports: { clock, random: { stream() {} }, sources: {} },
    logger: { log() {} },
    store: storeOf(inputs),
    frame: { cluster: 'c', encode },
    scopes: {},
    counters: { written: counter, deadLetters: counter, whereErrors: counter },
    mayWrite: () => true,
    bufferBytes: () => 10_000,
  } as unknown as RunServices
  const definition = { ...parsed, sink: { ...parsed.sink, open: () => ({ write, close: async () => {} }) } }
  return { clock, written, dead, runFrom: (offset: number) => new SinkRun(definition, [[0, offset]], services) }
}

it('every input is an output, filtered out or a dead letter, and is counted once through crashes', async () => {
  const input = fc.option(fc.array(fc.constantFrom(...(Object.keys(READINGS) as Reading[])), { maxLength: 4 }))
  const rules = fc.record({ isTyped: fc.boolean(), hasEach: fc.boolean() })
  const turnsUntilCrashes = fc.array(fc.nat(4), { maxLength: 3 })
  const property = fc.asyncProperty(
    fc.array(input, { maxLength: 40, size: 'max' }),
    rules,
    turnsUntilCrashes,
    async (inputs, rule, crashes) => {
      const { clock, written, dead, runFrom } = await setUp(inputs, rule)
      const expected = inputs.map((one, position) => model(one, position, rule))
      const saved: InputCounts[] = []
      let [offset, whereErrors] = [0, 0]
      for (const turns of [...crashes, 1000]) {
        const run = runFrom(offset)
        run.start()
        for (let turn = 0; turn < turns && offset < inputs.length; turn++) {
          clock.pass(10)
          clock.endTurn()
          await setImmediate()
          offset = run.offsets()[0]?.[1] ?? 0
        }
        saved.push(run.accounts().inputs)
        whereErrors += run.accounts().whereErrors
        await run.stop()

        const counts = { forwarded: 0, filtered: 0, deadLettered: 0 }
        for (const one of expected.slice(0, offset))
          counts[one.dead.length > 0 ? 'deadLettered' : one.written.length > 0 ? 'forwarded' : 'filtered']++
        assert.deepEqual(sumInputs(saved), counts)
      }
      assert.equal(offset, inputs.length)
      assert.deepEqual(written, new Set(expected.flatMap((one) => one.written)))
      assert.deepEqual(dead, new Set(expected.flatMap((one) => one.dead)))
      const errors = expected.reduce((sum, one) => sum + one.whereErrors, 0)
      assert.ok(crashes.length === 0 ? whereErrors === errors : whereErrors >= errors)
    },
  )
  await fc.assert(property, { seed: 1, numRuns: 100 })
})
