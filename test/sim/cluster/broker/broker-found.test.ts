// SPDX-License-Identifier: Apache-2.0
// Regression seeds of the MQTT cluster simulation, each with the bug that it found.
import { it } from 'node:test'
import { BrokerSimulation } from './broker-simulation.ts'

const FOUND: readonly (readonly [seed: number, what: string])[] = [
  [9, 'a leader that cannot commit for a while does not give the positions of its batches to others'],
  [1026, 'what a member of a shared group was given, and could not save, goes to others at QoS 2 too'],
  [1070, 'a log that is created while a shared group is taken over is handed out from its beginning'],
  [1028, 'a node that is starting says that it has no part in shared groups'],
  [7001, 'a node gives up a client that another one has taken in, though nobody has asked it to'],
  [7606, 'a delayed message is published while the session of its publisher ends, and again by another node'],
  [50_060, 'a broker that takes over a shared group hands out messages of QoS 0 that it learns of late'],
  [50_072, 'a node that is asked before it has started gives the id of a broker that was there before'],
  [50_173, 'a session that is saved when it is over has a shared group found that others do not use, and a message of QoS 2 comes twice'],
  [60_185, 'a message of QoS 2 is refused when it comes again, and the next one under its packet id is taken for it'],
  [70_228, 'a node that has just started says that a log which it does not know yet is empty'],
  [310_034, 'a message that an ended session left without an answer comes after those of the next session, as it may'],
  [402_026, 'a node that is asked for a shared group before it has registered ends itself'],
  [406_156, 'a broker node that is given a snapshot during a read takes the records that it has skipped for lost'],
]

for (const [seed, what] of FOUND)
  it(`cluster of brokers ${seed}: ${what}`, async () => {
    await new BrokerSimulation({ seed }).run()
  })
