// SPDX-License-Identifier: Apache-2.0
// Fresh seeds of a single node under faults. FOUND lists regression seeds with their bugs.
import { it } from 'node:test'
import { composeProduction } from './composition.ts'
import { FreshSeeds } from './fresh-seeds.ts'
import { Simulation } from './simulation.ts'

const seeds = new FreshSeeds(import.meta.url)

const FOUND: readonly (readonly [seed: number, what: string])[] = [
  [1, 'a retained message in flight keeps RETAIN when it is sent again to the watcher'],
  [5, 'an in-flight retained message keeps RETAIN when it is retransmitted after a reconnect'],
  [7587, 'a delayed message that comes due while its session ends is published once, though its removal fails'],
]

/** Seeds with a shared subscription. Each has detected a bug in the node or the simulator, or a mutant. */
const SHARED: readonly (readonly [seed: number, what: string])[] = [
  [24, 'a session is saved only after the groups whose messages it has completed'],
  [47, "a departed member's in-flight messages go to another"],
  [59, 'messages in flight during a crash go to another member, except at QoS 2'],
  [132, 'healing cancels a disk fault that has not fired'],
  [134, 'messages held for a member go to another when its session ends'],
  [273, 'a clean start while the will comes due publishes it once'],
  [10_120, 'an answer that was read late does not make a session live longer'],
  [10_267, 'a QoS 1 delivery is repeated at QoS 2 if its subscription was upgraded across a crash'],
  [20_124, 'a message delivered at QoS 0 during a subscription upgrade is not redelivered'],
  [20_145, 'a refused retransmission does not mean that the original was refused'],
  [41_002, 'an MQTT 3.1.1 client that is disconnected for a PUBLISH has its will published, whatever it sent afterwards'],
  [50_024, 'a clean start that was not answered has ended the session all the same'],
  [50_033, 'the retransmission of an expired publish is unordered relative to the messages in between'],
  [80_639, 'a message delivered at QoS 0 during a subscription upgrade is not redelivered after a reconnect'],
  [80_936, 'a session that expired before an unanswered CONNECT is not the one resumed later'],
  [90_075, 'a group loses its backlog when its persistent member starts clean after an unanswered CONNECT'],
  [90_650, 'a message with RETAIN does not overtake one without that was published before it at QoS 0'],
]

const run = async (seed: number, shares = false): Promise<void> => {
  await new Simulation({ seed, compose: composeProduction, shares }).run()
}

it('every guarantee holds', () => seeds.each(run, 3))
it('every guarantee holds with a shared subscription', () => seeds.each((seed) => run(seed, true), 3))
for (const [seed, what] of FOUND) it(`seed ${seed}: ${what}`, () => run(seed))
for (const [seed, what] of SHARED) it(`seed ${seed} with a shared subscription: ${what}`, () => run(seed, true))
