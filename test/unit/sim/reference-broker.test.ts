// SPDX-License-Identifier: Apache-2.0
// Self-test of the simulator: it accepts a correct broker, and detects every injected bug.
// Full tier only: it runs many simulations.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import type { SimConfiguration } from '../../sim/configuration.ts'
import { failureOf } from '../../sim/failure.ts'
import { FreshSeeds } from '../../sim/fresh-seeds.ts'
import { composeReference, type PlantedBug } from '../../sim/reference/reference-broker.ts'
import { Simulation } from '../../sim/simulation.ts'

const seeds = new FreshSeeds(import.meta.url)

/** What the finding of each bug must say. */
const FINDINGS: Readonly<Record<PlantedBug, RegExp>> = {
  'acknowledges before it is durable': /never reached/,
  'forgets a subscription on restart': /never reached/,
  'forgets its sessions on restart': /the session is lost/,
  'forgets received QoS 2 ids on restart': /copy 2, but 1 can match/,
  'repeats out of order': /repeated messages come in their original order/,
  'repeats without DUP': /a repeated PUBLISH has DUP set/,
  'drops retained writes now and then': /retained value of .* can only be one of/,
  'publishes the will after a farewell': /the will of a client that said goodbye/,
  'forgets the will on restart': /-will:.* never reached/,
  'exceeds the receive maximum': /the receive maximum is kept/,
  'delivers what has expired': /it had expired before its receiver connected/,
  'forwards the whole lifetime': /are more than what is left/,
  'takes seconds of life for milliseconds': /are less than what is left/,
  'ignores the will delay': /a will before its delay has passed/,
  'publishes the will of a client that is back': /back before its delay had passed/,
  'loses the will with the session': /-will:.* never reached/,
  'loses history on restart': /not in the history/,
  'replays backwards': /replay of .* came after/,
  'begins a replay too late': /left out/,
  'stores a repeated will': /copy 2 of .*-will/,
  'keeps the first meaning of a topic alias': /it was published to/,
  'keeps its topic aliases over connections': /has no meaning on this connection/,
}

/** Enough for a bug that one of twenty eventful runs finds. */
const RUNS_MAX = 200

/** Has crashes, reconnects, wills and expiring messages, which most of the bugs need. */
const isEventful = ({ faults, workload: { weights, willRatio, expiryRatio, retainRatio } }: SimConfiguration): boolean =>
  (faults.crashMs ?? Number.POSITIVE_INFINITY) <= 10_000 &&
  [weights.disconnect, weights.reset, willRatio, expiryRatio, retainRatio].every((value) => value > 0)

it('a correct broker passes every checker', () =>
  seeds.each(async (seed) => assert.ok((await new Simulation({ seed, compose: composeReference() }).run()).deliveries > 0), 4))

for (const [bug, finding] of Object.entries(FINDINGS))
  it(`a broker that ${bug} is detected`, () => {
    const create = (seed: number) => {
      const simulation = new Simulation({ seed, compose: composeReference(bug as PlantedBug) })
      const run = async () => new Map([[finding.source, Number(finding.test(String(await failureOf(simulation))))]])
      return { configuration: simulation.configuration, run }
    }
    return seeds.reach(create, [finding.source], { where: ({ configuration }) => isEventful(configuration), runsMax: RUNS_MAX })
  })

it('one seed gives one hash, another seed another', async () => {
  const hashOf = async (seed: number): Promise<string> => (await new Simulation({ seed, compose: composeReference() }).run()).hash
  assert.equal(await hashOf(2), await hashOf(2))
  assert.notEqual(await hashOf(2), await hashOf(3))
})
